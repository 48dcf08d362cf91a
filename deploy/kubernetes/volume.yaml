# The results of all shards and nights. Every pod mounts it, so it needs a shared file system such as NFS.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: breakwater
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 20Gi
