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
  # Set no limit on memory: the daemon must be able to write when memory is short.
  resources: {requests: {cpu: 100m, memory: 256Mi}}

node:
  resources: {requests: {cpu: 10m, memory: 64Mi}}

controller:
  # At most as many as there are nodes.
  replicas: 3
  resources: {requests: {cpu: 10m, memory: 64Mi}}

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
