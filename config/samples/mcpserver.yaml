# An MCP server whose tools workflows can call. The review-call workflow runs before each tool call.
apiVersion: dapr.io/v1alpha1
kind: MCPServer
metadata:
  name: almanac
spec:
  endpoint:
    streamableHTTP:
      url: http://almanac.tools.svc/mcp
      timeout: 20s
      headers:
        - name: X-Api-Key
          secretKeyRef:
            name: almanac
            key: api-key
  middleware:
    beforeCallTool:
      - workflow:
          workflowName: review-call
        mutate: true
  catalog:
    displayName: Almanac
    description: Tides, eclipses and public holidays
    owner:
      team: calendar
scopes:
  - teller
