<!-- A guest on the volume guest-disk, over vhost-user. The hook attaches it; see docs/integrate/hypervisors.md. -->
<domain type='kvm'>
  <name>guest</name>
  <memory unit='GiB'>2</memory>
  <memoryBacking>
    <source type='memfd'/>
    <access mode='shared'/>
  </memoryBacking>
  <os>
    <type arch='x86_64' machine='pc'>hvm</type>
  </os>
  <features>
    <acpi/>
  </features>
  <devices>
    <disk type='vhostuser' device='disk'>
      <driver name='qemu' type='raw'/>
      <source type='unix' path='/var/lib/libvirt/qublk/guest-disk.vhost'>
        <reconnect enabled='yes' timeout='1'/>
      </source>
      <target dev='vda' bus='virtio'/>
    </disk>
    <serial type='pty'/>
  </devices>
</domain>
