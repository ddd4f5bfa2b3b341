global: {strictValues: true}
dapr_operator: {watchIntervall: 1m}
