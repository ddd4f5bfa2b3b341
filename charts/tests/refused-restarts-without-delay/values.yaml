global: {sidecarRollouts: {enabled: true}}
