{{- /* The Component settings that tenants may use in managed mode. None of them names a file, makes
daprd send an HTTP request, or uses a credential of daprd's pod. The type `pubsub.redis` has the
settings under `pubsub`, `redis` and `pubsub.redis`. */}}
{{- define "shared.tenantSettings" -}}
pubsub:
  [consumerID, allowedTopics, publishingScopes, subscriptionScopes, protectedTopics]
state:
  [actorStateStore, keyPrefix]
redis:
  [redisHost, redisPort, redisUsername, redisPassword, redisType, redisDB, enableTLS,
   insecureSkipTLSVerify, clientCert, clientKey, failover, sentinelMasterName, sentinelUsername,
   sentinelPassword, redisMaxRetries, redisMinRetryInterval, redisMaxRetryInterval, dialTimeout,
   readTimeout, writeTimeout, poolSize, poolTimeout, maxConnAge, minIdleConns, idleCheckFrequency,
   idleTimeout]
bindings.cron:
  [schedule, direction, route]
lock.redis:
  [maxRetries, maxRetryBackoff]
pubsub.jetstream:
  [natsURL, token, jwt, seedKey, name, streamName, durableName, queueGroupName, startSequence,
   startTime, flowControl, ackWait, maxDeliver, maxAckPending, replicas, memoryStorage, rateLimit,
   heartbeat, deliverPolicy, ackPolicy, domain, apiPrefix, concurrency, backOff]
pubsub.kafka:
  [brokers, authType, saslUsername, saslPassword, saslMechanism, caCert, clientCert, clientKey,
   skipVerify, disableTls, consumerGroup, clientID, initialOffset, maxMessageBytes,
   consumeRetryInterval, consumeRetryEnabled, heartbeatInterval, sessionTimeout, version,
   escapeHeaders, compression, consumerGroupRebalanceStrategy, dialTimeout, readTimeout,
   writeTimeout, metadataTimeout, producerRequiredAcks, producerRetryMax]
pubsub.mqtt3:
  [url, caCert, clientCert, clientKey, retain, cleanSession, qos]
pubsub.rabbitmq:
  [connectionString, hostname, protocol, username, password, caCert, clientCert, clientKey,
   saslExternal, durable, publisherConfirm, maxLen, maxLenBytes, concurrency, enableDeadLetter,
   prefetchCount, exchangeKind, deliveryMode, autoAck, deletedWhenUnused, requeueInFailure,
   reconnectWaitSeconds, ttlInSeconds, clientName, heartBeat]
pubsub.redis:
  [redeliverInterval, processingTimeout, queueDepth, concurrency, maxLenApprox, streamTTL]
state.redis:
  [ttlInSeconds, queryIndexes]
{{- end }}

{{- /* Renders a JSON object with the lowercase names of the settings of each allowed type. */}}
{{- define "shared.settingsByType" -}}
{{- $known := include "shared.tenantSettings" . | fromYaml }}
{{- $byType := dict }}
{{- range $type := .Values.managedMode.componentTypes }}
{{- $names := get $.Values.managedMode.extraComponentSettings $type | default list }}
{{- range append (splitList "." $type) $type }}
{{- $names = concat $names (get $known . | default list) }}
{{- end }}
{{- $_ := set $byType $type ($names | toJson | lower | fromJsonArray) }}
{{- end }}
{{- toJson $byType }}
{{- end }}
