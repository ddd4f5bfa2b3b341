# OpenShift, where the platform assigns user and group IDs.
global:
  ipFamilyPolicy: PreferDualStack
  ipFamilies: [IPv6, IPv4]
  imagePullSecrets: [{name: pull}, other]
dapr_placement: {fsGroup: null}
