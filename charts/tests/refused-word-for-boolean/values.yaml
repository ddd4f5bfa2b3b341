global: {mtls: {enabled: "yes"}}
