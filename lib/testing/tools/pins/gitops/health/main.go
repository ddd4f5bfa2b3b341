// Command health prints how GitOps tools assess the Kubernetes object on its standard input.
//
// The first word is the result of kstatus, which Flux and Helm 4 use. The second word is the result
// of the Argo CD health script in the only argument.
package main

import (
	"fmt"
	"io"
	"log"
	"os"

	lua "github.com/yuin/gopher-lua"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/cli-utils/pkg/kstatus/status"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: health SCRIPT < OBJECT")
	}
	text, err := io.ReadAll(os.Stdin)
	if err != nil {
		log.Fatalf("failed to read the object: %v", err)
	}
	var object unstructured.Unstructured
	if err := object.UnmarshalJSON(text); err != nil {
		log.Fatalf("failed to parse the object: %v", err)
	}
	result, err := status.Compute(&object)
	if err != nil {
		log.Fatalf("failed to compute the status: %v", err)
	}
	health, err := runScript(os.Args[1], object.Object)
	if err != nil {
		log.Fatalf("failed to run the script: %v", err)
	}
	fmt.Println(result.Status, health)
}

// runScript returns the status that a health script reports. The script gets no standard library,
// because Argo CD offers only a part of it by default.
func runScript(script string, object map[string]any) (string, error) {
	state := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer state.Close()
	state.SetGlobal("obj", toLua(state, object))
	if err := state.DoString(script); err != nil {
		return "", err
	}
	health, ok := state.Get(-1).(*lua.LTable)
	if !ok {
		return "", fmt.Errorf("the script returned %v instead of a table", state.Get(-1))
	}
	return health.RawGetString("status").String(), nil
}

func toLua(state *lua.LState, value any) lua.LValue {
	switch value := value.(type) {
	case bool:
		return lua.LBool(value)
	case int64:
		return lua.LNumber(value)
	case float64:
		return lua.LNumber(value)
	case string:
		return lua.LString(value)
	case []any:
		table := state.NewTable()
		for _, item := range value {
			table.Append(toLua(state, item))
		}
		return table
	case map[string]any:
		table := state.NewTable()
		for key, item := range value {
			table.RawSetString(key, toLua(state, item))
		}
		return table
	default:
		return lua.LNil
	}
}
