dapr_scheduler: {etcdSpaceQuota: lots}
