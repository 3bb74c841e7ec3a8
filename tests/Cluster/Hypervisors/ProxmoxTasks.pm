package ProxmoxTasks;

# The calls that the tasks of Proxmox VE make to the storage "fast", in their order. Each comment names the
# function of pve-storage 9.1.7, qemu-server 9.2.6 or pve-container 6.1.10 in which that order was read.

use strict;
use warnings;

use Cwd qw(realpath);
use File::Temp;

my $plugin = 'PVE::Storage::Custom::QublkPlugin';

# The object is the storage's configuration.
sub new {
    my ($class, %options) = @_;
    return bless({ type => 'qublk', shared => 1, %options }, $class);
}

sub run { system(@_) == 0 or die "@_ has failed\n"; }

# --- pve-storage ---

# vdisk_alloc, vdisk_free, vdisk_clone and vdisk_create_base
sub locked {
    my ($self, $method, @arguments) = @_;
    $plugin->activate_storage('fast', $self);
    return $plugin->cluster_lock_storage('fast', 1, undef, sub { $plugin->$method(@arguments) });
}

sub allocate {
    my ($self, $vmid, $kibibytes, $name) = @_;
    return $self->locked('alloc_image', 'fast', $self, $vmid, 'raw', $name, $kibibytes);
}

sub free {
    my ($self, $disk) = @_;
    $self->locked('free_image', 'fast', $self, $disk, ($plugin->parse_volname($disk))[5, 6]);
}

# activate_volumes
sub activate {
    my ($self, $disk, $snapshot) = @_;
    $plugin->activate_storage('fast', $self);
    $plugin->activate_volume('fast', $self, $disk, $snapshot, {});
    return scalar($plugin->path($self, $disk, 'fast', $snapshot));
}

sub needs {
    my ($self, $feature, $disk, $snapshot) = @_;
    $plugin->volume_has_feature($self, $feature, 'fast', $disk, $snapshot) or die "$disk lacks $feature\n";
}

# storage_migrate, on the source
sub send_disk {
    my ($self, $disk, $snapshot) = @_;
    my ($format) = $plugin->volume_export_formats($self, 'fast', $disk, $snapshot, undef, 0);
    $self->activate($disk, $snapshot);
    my $stream = File::Temp->new;
    $plugin->volume_export($self, 'fast', $stream, $disk, $format, $snapshot, undef, 0);
    seek($stream, 0, 0);
    local $/;
    return scalar(readline($stream));
}

# storage_migrate, on the target, which reads a pipe
sub receive_disk {
    my ($self, $disk, $bytes, $may_rename) = @_;
    my ($format) = $plugin->volume_import_formats($self, 'fast', $disk, undef, undef, 0);
    my $file = File::Temp->new;
    print {$file} $bytes;
    close($file);
    open(my $stream, '-|', 'cat', "$file") or die "cat: $!\n";
    return $plugin->volume_import($self, 'fast', $stream, $disk, $format, undef, undef, 0, $may_rename);
}

# --- qemu-server ---

# template_create
sub qm_template {
    my ($self, $disk) = @_;
    $self->needs('template', $disk);
    return $self->locked('create_base', 'fast', $self, $disk);
}

# clone_vm and clone_disk; pve-container's clone_vm differs only in that it asks for no size
sub linked_clone {
    my ($self, $disk, $vmid, $snapshot) = @_;
    $self->needs('clone', $disk, $snapshot);
    $self->activate($disk, $snapshot);
    my $clone = $self->locked('clone_image', $self, 'fast', $disk, $vmid, $snapshot);
    $plugin->volume_size_info($self, 'fast', $clone, 10);
    return $clone;
}

# clone_vm, clone_disk and QemuImage::convert
sub qm_full_clone {
    my ($self, $disk, $vmid) = @_;
    $self->needs('copy', $disk);
    $self->activate($disk);
    my $clone = $self->allocate($vmid, $plugin->volume_size_info($self, 'fast', $disk, 10) / 1024);
    my $target = $self->activate($clone);
    $self->needs('sparseinit', $clone);
    run(qw(qemu-img convert -n --target-is-zero -f raw -O raw), $self->activate($disk), $target);
    $plugin->volume_size_info($self, 'fast', $clone, 10);
    return $clone;
}

# Cloudinit::commit_cloudinit_disk
sub qm_cloudinit {
    my ($self, $vmid) = @_;
    my $disk = "vm-$vmid-cloudinit";
    my $path = eval { $self->activate($disk) };
    my $error = $@;
    return $path // die $error if eval { $plugin->volume_size_info($self, 'fast', $disk) };
    $self->allocate($vmid, 4096, $disk);
    return $self->activate($disk);
}

# destroy_vm and destroy_lxc_container: the disks of the configuration, the others, and then the guest
sub destroy {
    my ($self, $vmid, @disks) = @_;
    $self->free($_) for @disks;
    $self->free($_->{volid} =~ s/\Afast://r) for $plugin->list_images('fast', $self, $vmid)->@*;
    delete $ProxmoxStandIn::guests{$vmid};
}

# --- pve-container ---

sub device {
    my ($self, $disk, $snapshot) = @_;
    return (realpath($plugin->map_volume('fast', $self, $disk, $snapshot)) =~ /(.+)/)[0];
}

# alloc_disk and format_disk. They also turn on ext4's "mmp", with which e2fsck and mounts of clones sleep.
sub pct_create {
    my ($self, $vmid, $kibibytes) = @_;
    my $disk = $self->allocate($vmid, $kibibytes);
    $self->activate($disk);
    run(qw(mkfs.ext4 -q), $self->device($disk));
    $plugin->deactivate_volume('fast', $self, $disk);
    return $disk;
}

# vm_start or VZDump::LXC::snapshot, and then mountpoint_mount
sub pct_mount {
    my ($self, $disk, $directory, $snapshot) = @_;
    $self->activate($disk, $snapshot) for 1, 2;
    my @options = $snapshot || ($plugin->parse_volname($disk))[5] ? ('-o', 'ro,noload') : ();
    run('mount', @options, $self->device($disk, $snapshot), $directory);
}

# lxc-pve-poststop-hook, and Migrate::phase1
sub pct_stop {
    my ($self, $disk, $directory) = @_;
    run('umount', $directory);
    $plugin->deactivate_volume('fast', $self, $disk);
}

# Config::__snapshot_freeze and __snapshot_create_vol_snapshot
sub pct_snapshot {
    my ($self, $disk, $directory, $snapshot) = @_;
    $self->needs('snapshot', $disk);
    (stat($directory))[0] == (stat($self->device($disk)))[6] or die "$directory is not on $disk\n";
    my $freezes = $plugin->volume_snapshot_needs_fsfreeze();
    run(qw(fsfreeze --freeze), $directory) if $freezes;
    eval { $plugin->volume_snapshot($self, 'fast', $disk, $snapshot) };
    run(qw(fsfreeze --unfreeze), $directory) if $freezes;
    die $@ if $@;
}

# VZDump::LXC::cleanup, which does not deactivate the snapshot
sub pct_end_backup {
    my ($self, $disk, $directory) = @_;
    run(qw(umount --lazy), $directory);
    $plugin->volume_snapshot_delete($self, 'fast', $disk, 'vzdump');
}

# resize_vm, which never tells the plugin that the container runs
sub pct_grow {
    my ($self, $disk, $bytes, $is_running) = @_;
    $self->activate($disk);
    my $size = $plugin->volume_size_info($self, 'fast', $disk, 5);
    $plugin->volume_resize($self, 'fast', $disk, $size + $bytes, 0);
    my $device = $self->device($disk);
    run(qw(e2fsck -f -y), $device) if !$is_running;
    run('resize2fs', $device);
}

# template_create
sub pct_template {
    my ($self, $disk) = @_;
    $self->needs('template', $disk);
    $self->activate($disk);
    return $self->locked('create_base', 'fast', $self, $disk);
}

1;
