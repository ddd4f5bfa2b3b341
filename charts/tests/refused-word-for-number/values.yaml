global: {ha: {replicaCount: three}}
