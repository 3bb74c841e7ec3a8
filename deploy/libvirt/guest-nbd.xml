<!-- A guest on the volume guest-disk, as an NBD export. The hook attaches it; see docs/integrate/hypervisors.md. -->
<domain type='kvm'>
  <name>guest</name>
  <memory unit='GiB'>2</memory>
  <os>
    <type arch='x86_64' machine='pc'>hvm</type>
  </os>
  <features>
    <acpi/>
  </features>
  <devices>
    <disk type='network' device='disk'>
      <driver name='qemu' type='raw' cache='none' discard='unmap'/>
      <source protocol='nbd' name='guest-disk'>
        <host transport='unix' socket='/var/lib/libvirt/qublk/guest-disk.nbd'/>
        <reconnect delay='600'/>
      </source>
      <target dev='vda' bus='virtio'/>
    </disk>
    <serial type='pty'/>
  </devices>
</domain>
