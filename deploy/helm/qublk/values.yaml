# docs/reference/helm-chart.md explains these values.
image:
  # Built by: eng/image --kubernetes
  repository: localhost/qublk-csi
  tag: latest
  pullSecrets: []

kubeletDir: /var/lib/kubelet
# The daemon's sockets and device records, on the host.
runDir: /run/qublk
# The nodes that store replicas and attach volumes. By default, every node without a taint.
nodeSelector: {}
tolerations: []
# Whether a drain waits until all volumes and the metadata can do without its node. That takes three nodes.
drainGuard: true
# Lets the kubelet give SELinux labels by a mount option, instead of changing each file.
seLinuxMount: false

daemon:
  # false uses the daemons that the hosts run already, and the cluster that they form.
  enabled: true
  dataDir: /var/lib/qublk
  modulesDir: /lib/modules
  # Further mounted disks that the daemon may use, after 'qublk disk add PATH'.
  disks: []
  # With a size, such as 200Gi, each node keeps its replicas in a file with XFS, so snapshots are instant on ext4 too.
  diskFile: {size: "", dir: /var/lib/qublk-disks}
  # Replicas are spread over the values of this label of the nodes.
  domainLabel: topology.kubernetes.io/zone
  # Settings of 'qublk serve', such as {rebuild: 30m}.
  settings: {}
  # A node belongs to the first group that selects it. For example:
  #   - {nodeSelector: {pool: gpu}, useDataDir: false}
  #   - {nodeSelector: {pool: storage}, disks: [{path: /mnt/nvme0, class: nvme}], settings: {loops: 8}}
  groups: []
  # Set no limit on memory: the daemon must be able to write when memory is short.
  resources: {requests: {cpu: 100m, memory: 256Mi}}
  priorityClassName: system-node-critical
  podLabels: {}
  podAnnotations: {}
  podSecurityContext: {}
  securityContext: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

node:
  # How often each filesystem gives its unused space back, such as 1d or never. By default, weekly.
  trimInterval: ""
  resources: {requests: {cpu: 10m, memory: 64Mi}}
  priorityClassName: system-node-critical
  podLabels: {}
  podAnnotations: {}
  podSecurityContext: {}
  securityContext: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

controller:
  # At most as many as there are nodes.
  replicas: 3
  resources: {requests: {cpu: 10m, memory: 64Mi}}
  priorityClassName: system-cluster-critical
  podLabels: {}
  podAnnotations: {}
  podSecurityContext: {}
  securityContext: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

backup:
  # It has the key repository, and as needed credentials, ca.pem, naming.key and restore.key.
  secret: ""
  # By name, such as {nightly: {at: "02:00", keepDaily: 7}}.
  schedules: {}
  # Whether a claim may restore what another cluster has backed up from a namespace of the same name.
  restoreFromAnyCluster: false

storageClass:
  enabled: true
  name: qublk
  default: false
  reclaimPolicy: Delete
  # The options of 'qublk volume create'.
  parameters:
    replicas: 3
    allow-degraded: true
    local: follow
    csi.storage.k8s.io/fstype: ext4

# Both need the Prometheus Operator.
monitoring:
  serviceMonitor: false
  rules: false
  # It has the keys username, password and authority.pem.
  secret: qublk-prometheus
  labels: {}
