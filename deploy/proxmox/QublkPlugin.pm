package PVE::Storage::Custom::QublkPlugin;

# The Proxmox VE storage type "qublk". Disk vm-100-disk-0 of storage "fast" is the volume fast.vm-100-disk-0,
# so a storage sees neither the disks of another nor volumes that Proxmox VE did not create.

use strict;
use warnings;

use Digest::SHA qw(sha256_hex);
use JSON::PP qw(decode_json);
use List::Util qw(any first max min sum0);

use PVE::Cluster;
use PVE::INotify;
use PVE::Tools;

use base qw(PVE::Storage::Plugin);

use constant {
    NEWEST_API => 15,
    BUSY => 6, # An exit code of qublk.
    RELEASE_LIMIT_SECONDS => 10,
    RECONNECT_SECONDS => 600,
    DEFAULT_REPLICAS => 3,
    BASE_SNAPSHOT => '__base__', # A user's snapshot begins with a letter.
};

# The keys of a guest's configuration that name the disks which it uses.
use constant DISK_KEYS => [
    (map { "ide$_" } 0 .. 3), (map { "sata$_" } 0 .. 5), (map { "scsi$_" } 0 .. 30),
    (map { "virtio$_" } 0 .. 15), qw(efidisk0 tpmstate0 vmstate),
];

push @PVE::Storage::Plugin::SHARED_STORAGE, 'qublk';

# Proxmox VE refuses a version above its own. Versions 10 to 15 only add to what this plugin uses.
sub api { return min(PVE::Storage::APIVER(), NEWEST_API); }

sub type { return 'qublk'; }

sub plugindata {
    return {
        content => [{ images => 1 }, { images => 1 }],
        format => [{ raw => 1 }, 'raw'],
        'sensitive-properties' => {},
    };
}

# All storage types share one set of property names.
sub properties {
    return {
        'qublk-replicas' => {
            description => 'Number of replicas of each new disk; 3 unless the cluster has fewer nodes.',
            type => 'integer',
            minimum => 1,
            maximum => 7,
        },
        'qublk-class' => {
            description => 'Class of the disks that hold the replicas of each new disk; any unless it is set.',
            type => 'string',
        },
        'qublk-frontend' => {
            description => 'How QEMU reaches a disk: as a ublk device, or by NBD.',
            type => 'string',
            enum => ['ublk', 'nbd'],
            default => 'ublk',
        },
    };
}

sub options {
    return {
        'qublk-frontend' => { optional => 1, fixed => 1 },
        map { $_ => { optional => 1 } } qw(qublk-replicas qublk-class nodes disable content shared bwlimit),
    };
}

# --- The command qublk ---

# The daemons of Proxmox VE run in taint mode.
my sub trusted { return ($_[0] =~ /\A(.*)\z/s)[0]; }

# Returns the exit code, and the answer or else the message.
my sub attempt {
    my ($output, $error) = ('', '');
    my $code = PVE::Tools::run_command(
        ['qublk', (map { trusted($_) } @_), '--json'],
        outfunc => sub { $output .= "$_[0]\n" },
        errfunc => sub { $error .= "$_[0]\n" },
        noerr => 1,
    );
    return (0, $output ? decode_json(trusted($output)) : undef) if $code == 0;
    # A job that has failed is an answer, whose last step says why.
    my $message = eval { decode_json($error)->{message} } // eval { decode_json($output)->{step} } // $error;
    chomp($message);
    return ($code, $message || 'the command does not run; install the package qublk');
}

my sub qublk {
    my ($code, $answer) = attempt(@_);
    die "qublk: $answer\n" if $code;
    return $answer;
}

my sub cluster {
    my $cluster = qublk('status');
    die "qublk: this host belongs to no cluster; see: qublk node join --help\n" if !$cluster->{node};
    return $cluster;
}

# QEMU reads a snapshot through its view: a clone that Proxmox VE does not see.
my sub volume_name {
    my ($storeid, $volname, $snapname) = @_;
    return "$storeid.$volname" if !$snapname;
    return "$storeid.view-" . substr(sha256_hex($snapname), 0, 10) . ".$volname";
}

# qublk's names have no capitals and no '_'. A number whose bits say where they were keeps all names apart,
# and lets the longest fit, which has 40 characters.
my sub snapshot_name {
    my ($snapname) = @_;
    my $places = 0;
    $places |= 1 << $-[0] while $snapname =~ /[A-Z_]/g;
    return 'pve-' . ($snapname =~ tr/A-Z_/a-z-/r) . ($places ? sprintf('.%x', $places) : '');
}

my sub snapshot_of {
    my ($storeid, $volname, $snapname) = @_;
    return volume_name($storeid, $volname) . '@' . snapshot_name($snapname);
}

my sub find_volume {
    my ($cluster, $name) = @_;
    return first { $_->{name} eq $name } $cluster->{volumes}->@*;
}

# The cluster, once it no longer copies to that volume, or from that snapshot.
my sub cluster_after_copies {
    my ($name) = @_;
    for (my $is_told = 0; ; sleep(1)) {
        my $cluster = cluster();
        my $busy = first {
            $_->{restore} && !$_->{restore}->{problem} && $_->{standing} ne 'deleting'
                && ($_->{name} eq $name || $_->{restore}->{snapshot} eq $name)
        } $cluster->{volumes}->@* or return $cluster;
        print "qublk: waiting until volume $busy->{name} has the contents of $busy->{restore}->{snapshot}\n"
            if !$is_told++;
    }
}

# The nodes on which a volume can be used: none, one, or two during a migration.
my sub holders_of {
    my ($volume) = @_;
    return map { $volume->{sharing}->{$_}->{node} } qw(source destination) if $volume->{sharing};
    return $volume->{attachment} ? ($volume->{attachment}->{node}) : ();
}

my sub answers {
    my ($cluster, $node) = @_;
    return !!any { $_->{name} eq $node && $_->{isReachable} } $cluster->{nodes}->@*;
}

my sub run_directory { return trusted($ENV{QUBLK_RUN_DIR} || '/run/qublk'); }

my sub socket_of { return run_directory() . "/volumes/$_[0].nbd"; }

# The guest that uses a disk. On a shared storage that need not be the one in the disk's name, which counts if
# it uses the disk too, or if no guest does yet. Undefined if several others do.
my sub guest_of {
    my ($volid, $namesake) = @_;
    my $disks = PVE::Cluster::get_guest_config_properties(DISK_KEYS);
    my @users = grep { any { /(?:\A|=)\Q$volid\E(?:,|\z)/ } values $disks->{$_}->%* } keys %$disks;
    return $namesake if !@users || any { $_ == $namesake } @users;
    return @users == 1 ? $users[0] : undef;
}

my sub frontend_of { return $_[0]->{'qublk-frontend'} // 'ublk'; }

my sub create_volume {
    my ($scfg, $name, @options) = @_;
    push @options, '--replicas', $scfg->{'qublk-replicas'} if $scfg->{'qublk-replicas'};
    push @options, '--class', $scfg->{'qublk-class'} if $scfg->{'qublk-class'};
    qublk('volume', 'create', $name, '--allow-degraded', @options);
    return;
}

# Refused while the volume is in use. A deletion that only waits for a node counts as done.
my sub delete_volume {
    my ($volume) = @_;
    qublk('volume', 'detach', $volume->{name}) if holders_of($volume) && !$volume->{restore};
    my ($code, $answer) = attempt('volume', 'delete', $volume->{name}, '--yes', '--if-exists');
    my $left = $code && find_volume(cluster(), $volume->{name});
    die "qublk: $answer\n" if $left && $left->{standing} ne 'deleting';
    return;
}

my sub delete_view {
    my ($cluster, $name) = @_;
    my $view = find_volume($cluster, $name) or return;
    qublk('volume', 'detach', $name, '--force', '--yes') if any { !answers($cluster, $_) } holders_of($view);
    delete_volume($view);
    return;
}

# --- The storage ---

sub on_add_hook {
    my ($class, $storeid, $scfg) = @_;
    die "qublk: the storage's name begins the names of its volumes, so '$storeid' may have only "
        . "lowercase letters, digits and '-', and at most 24 of them\n"
        if $storeid !~ /\A[a-z][a-z0-9-]{0,23}\z/;
    return;
}

sub activate_storage {
    cluster();
    return 1;
}

# In bytes of disks: the space of all nodes, divided by the number of replicas.
sub status {
    my ($class, $storeid, $scfg) = @_;
    my $cluster = cluster();
    my @nodes = grep { $_->{standing} ne 'removed' } $cluster->{nodes}->@*;
    my $replicas = $scfg->{'qublk-replicas'} // min(DEFAULT_REPLICAS, scalar(@nodes));
    my $total = int(sum0(map { $_->{totalBytes} } @nodes) / $replicas);
    my $free = int(sum0(map { max(0, $_->{freeBytes} - ($_->{promisedBytes} // 0)) } @nodes) / $replicas);
    return ($total, $free, $total - $free, 1);
}

# --- Disks ---

sub parse_volname {
    my ($class, $volname) = @_;
    my ($name, $kind, $vmid) = $volname =~ /\A((vm|base)-(\d+)-[a-z0-9][a-z0-9.-]*)\z/
        or die "qublk: '$volname' is not vm-VMID-NAME in lowercase letters, digits, '-' and '.'\n";
    return ('images', $name, $vmid, undef, undef, $kind eq 'base', 'raw');
}

sub path {
    my ($class, $scfg, $volname, $storeid, $snapname) = @_;
    my ($vtype, $name, $vmid) = $class->parse_volname($volname);
    my $volume = volume_name($storeid, $name, $snapname);
    my $path = frontend_of($scfg) eq 'ublk'
        ? run_directory() . "/devices/$volume"
        : "nbd+unix:///$volume?socket=" . socket_of($volume);
    return wantarray ? ($path, $vmid, $vtype) : $path;
}

# Proxmox VE 9 calls this for machine versions from 10.0. QEMU then waits for a daemon that restarts.
sub qemu_blockdev_options {
    my ($class, $scfg, $storeid, $volname, $machine_version, $options) = @_;
    my $path = $class->path($scfg, $volname, $storeid, $options->{'snapshot-name'});
    return { driver => 'host_device', filename => $path } if frontend_of($scfg) eq 'ublk';
    my $volume = volume_name($storeid, $volname, $options->{'snapshot-name'});
    return {
        driver => 'nbd',
        server => { type => 'unix', path => socket_of($volume) },
        export => $volume,
        'reconnect-delay' => RECONNECT_SECONDS,
    };
}

# Proxmox VE maps only the state of a TPM, for swtpm.
sub map_volume {
    my ($class, $storeid, $scfg, $volname, $snapname) = @_;
    my ($path, $namesake) = $class->path($scfg, $volname, $storeid, $snapname);
    return $path if frontend_of($scfg) eq 'ublk';
    my $vmid = guest_of("$storeid:$volname", $namesake) // $namesake;
    die "qublk: the state of a TPM needs a device or a file, but storage $storeid uses NBD; move it to another "
        . "storage, whose name replaces STORAGE: qm disk move $vmid tpmstate0 STORAGE --delete 1\n";
}

sub list_images {
    my ($class, $storeid, $scfg, $vmid, $vollist) = @_;
    my @images;
    for my $volume (cluster()->{volumes}->@*) {
        next if $volume->{standing} eq 'deleting';
        my ($volname, $owner) = $volume->{name} =~ /\A\Q$storeid\E\.((?:vm|base)-(\d+)-.+)\z/ or next;
        my $volid = "$storeid:$volname";
        next if $vollist ? !any { $_ eq $volid } @$vollist : defined($vmid) && $owner != $vmid;
        push @images, { volid => $volid, vmid => $owner, format => 'raw', size => $volume->{sizeBytes} };
    }
    return \@images;
}

# The name of a disk that is being deleted is still taken, although list_images hides that disk.
my sub free_name {
    my ($storeid, $stem) = @_;
    my $cluster = cluster();
    my $number = 0;
    $number++ while any { find_volume($cluster, volume_name($storeid, "$_-$stem-$number")) } qw(vm base);
    return "vm-$stem-$number";
}

sub find_free_diskname {
    my ($class, $storeid, $scfg, $vmid) = @_;
    return free_name($storeid, "$vmid-disk");
}

sub alloc_image {
    my ($class, $storeid, $scfg, $vmid, $format, $name, $kibibytes) = @_;
    die "qublk: disks are raw, not $format\n" if $format ne 'raw';
    $name ||= $class->find_free_diskname($storeid, $scfg, $vmid, $format);
    die "qublk: the name '$name' must begin with vm-$vmid-\n" if $name !~ /\Avm-$vmid-/;
    # The name for a guest's RAM ends in that of its snapshot, which may not fit. Proxmox VE takes the answer.
    $name = free_name($storeid, "$vmid-state") if $name =~ /\Avm-$vmid-state-/;
    $class->parse_volname($name);
    # Guests see sectors of 512 bytes.
    create_volume($scfg, volume_name($storeid, $name), '--size', int($kibibytes * 1024), '--block-size', 512);
    return $name;
}

sub free_image {
    my ($class, $storeid, $scfg, $volname) = @_;
    my $cluster = cluster();
    my $volume = find_volume($cluster, volume_name($storeid, $volname)) or return;
    # A restore frees the old disks first. Without that node, it might then get no new ones.
    my $silent = first { !answers($cluster, $_) } map { $_->{node} } $volume->{replicas}->@*;
    die "qublk: the disk $storeid:$volname stays, because node $silent has a replica and does not answer\n"
        if $silent && $volname !~ /\Avm-\d+-state-/;
    my $view = qr/\A\Q$storeid\E\.view-[0-9a-f]+\.\Q$volname\E\z/;
    delete_view($cluster, $_) for grep { /$view/ } map { $_->{name} } $cluster->{volumes}->@*;
    delete_volume($volume);
    return;
}

sub volume_size_info {
    my ($class, $scfg, $storeid, $volname) = @_;
    my $bytes = qublk('volume', 'show', volume_name($storeid, $volname))->{sizeBytes};
    return wantarray ? ($bytes, 'raw', $bytes, undef) : $bytes;
}

sub volume_resize {
    my ($class, $scfg, $storeid, $volname, $bytes, $running, $snapname) = @_;
    die "qublk: a snapshot cannot be resized\n" if $snapname;
    die "qublk: QEMU cannot grow an NBD disk that it uses; shut the guest down first\n"
        if $running && frontend_of($scfg) eq 'nbd';
    my $volume = qublk('volume', 'resize', volume_name($storeid, $volname), $bytes);
    return if !($volume->{attachment} // {})->{deviceSizeBytes};
    die "qublk: the disk has grown, but this kernel cannot grow its device (Linux 6.16 can); shut the "
        . "guest down, then run: qm disk rescan\n" if $running;
    # Proxmox VE leaves the disk of a stopped guest active. The guest's start makes a new device.
    $class->deactivate_volume($storeid, $scfg, $volname);
    return;
}

sub volume_has_feature {
    my ($class, $scfg, $feature, $storeid, $volname, $snapname) = @_;
    my @features = $snapname ? qw(clone copy)
        : ($class->parse_volname($volname))[5] ? qw(clone copy sparseinit)
        : qw(snapshot template copy sparseinit rename);
    return (any { $_ eq $feature } @features) ? 1 : undef;
}

# Proxmox VE gives a disk to another guest in this way.
sub rename_volume {
    my ($class, $scfg, $storeid, $volname, $vmid, $renamed) = @_;
    $renamed ||= $class->find_free_diskname($storeid, $scfg, $vmid);
    $class->parse_volname($renamed);
    my $name = volume_name($storeid, $volname);
    qublk('volume', 'detach', $name);    # Refused while it is in use.
    qublk('volume', 'rename', $name, volume_name($storeid, $renamed));
    return "$storeid:$renamed";
}

# --- Snapshots, templates and clones ---

sub volume_snapshot {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    my $name = volume_name($storeid, $volname);
    # A view outlives a snapshot that was deleted with qublk, and must not pass for this one.
    delete_view(cluster_after_copies($name), volume_name($storeid, $volname, $snapname));
    qublk('snapshot', 'create', $name, '--name', snapshot_name($snapname));
    return;
}

sub volume_snapshot_delete {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    my $snapshot = snapshot_of($storeid, $volname, $snapname);
    delete_view(cluster_after_copies($snapshot), volume_name($storeid, $volname, $snapname));
    qublk('snapshot', 'delete', $snapshot, '--yes', '--if-exists');
    return;
}

# Proxmox VE asks for every disk before it stops the guest. Newer snapshots are no obstacle.
sub volume_rollback_is_possible {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    my $snapshot = snapshot_of($storeid, $volname, $snapname);
    die "qublk: no node that answers has the snapshot $snapshot; see: qublk snapshot show $snapshot\n"
        if !any { defined($_->{ownBytes}) } (qublk('snapshot', 'show', $snapshot)->{copies} // [])->@*;
    return 1;
}

sub volume_snapshot_rollback {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    my $name = volume_name($storeid, $volname);
    my $volume = find_volume(cluster_after_copies($name), $name);
    # A stopped guest's disk may still be active, on any host. It leaves that one as it would for a start.
    if ($volume && holders_of($volume) && !$volume->{restore}) {
        $class->activate_volume($storeid, $scfg, $volname);
        $class->deactivate_volume($storeid, $scfg, $volname);
    }
    # Proxmox VE would neither show an undo snapshot nor ever delete it.
    qublk('snapshot', 'rollback', snapshot_of($storeid, $volname, $snapname), '--yes', '--no-undo');
    return;
}

# Proxmox VE ends create_base and clone_image after 60 s, and without reflinks a snapshot may take longer. So
# a template's disk gets its snapshot at its first activation, which precedes every clone and has no limit.
my sub provide_base_snapshot {
    my @create = ('snapshot', 'create', volume_name(@_), '--name', snapshot_name(BASE_SNAPSHOT));
    while (1) {
        my ($code, $answer) = attempt(@create, '--if-not-exists');
        return if $code == 0;
        # Clones may begin together. A command that was killed gives the name up by itself.
        die "qublk: $answer\n" if $code != BUSY || $answer !~ /is being taken/;
        sleep(1);
    }
}

sub create_base {
    my ($class, $storeid, $scfg, $volname) = @_;
    my $base = $volname =~ s/\Avm-/base-/r;
    die "qublk: $storeid:$volname is a template's disk already\n" if $base eq $volname;
    $class->rename_volume($scfg, $storeid, $volname, undef, $base);
    return $base;
}

# A clone does not depend on its origin, so its name does not mention it.
sub clone_image {
    my ($class, $scfg, $storeid, $volname, $vmid, $snapname) = @_;
    my @size;
    if (!$snapname) {
        die "qublk: $storeid:$volname is not a template's disk; clone a snapshot, or make a full clone\n"
            if !($class->parse_volname($volname))[5];
        provide_base_snapshot($storeid, $volname);
        # The disk may have grown since its snapshot.
        @size = ('--size', scalar($class->volume_size_info($scfg, $storeid, $volname)));
    }
    my $clone = $class->find_free_diskname($storeid, $scfg, $vmid);
    # Because of those 60 s, it is the clone's activation that waits for a copy.
    create_volume($scfg, volume_name($storeid, $clone),
        '--from', snapshot_of($storeid, $volname, $snapname || BASE_SNAPSHOT), @size, '--no-wait');
    return $clone;
}

# --- Disks follow their guests ---

# Whether a guest belongs to this host, and whether it is arriving here. A guest belongs to the source until
# the end of its migration, and the HA manager gives it to another host only after it has fenced the old one.
my sub whereabouts {
    my ($volid, $namesake) = @_;
    PVE::Cluster::cfs_update();
    my $vmid = guest_of($volid, $namesake) // return 'unknown';
    my $guest = PVE::Cluster::get_vmlist()->{ids}->{$vmid} or return 'unknown';
    return 'here' if $guest->{node} eq PVE::INotify::nodename();
    my $lock = PVE::Cluster::get_guest_config_property('lock', $vmid)->{$vmid}->{lock} // '';
    return $lock eq 'migrate' ? 'arriving' : 'elsewhere';
}

# The commands that make a volume usable on this node. qublk refuses to take it from a node that uses it,
# unless it is forced; that is done only for a guest of this host, to a node that does not answer.
my sub activation {
    my ($cluster, $volume, $whereabouts, @options) = @_;
    my ($name, $here) = ($volume->{name}, $cluster->{node});
    my @attach = ('volume', 'attach', $name, @options);
    my @others = grep { $_ ne $here } holders_of($volume);
    return \@attach if !@others;
    return ['volume', 'share', $name, $here] if $whereabouts eq 'arriving';
    die "qublk: volume $name is attached to node $others[0], and its guest does not belong to this host\n"
        if $whereabouts ne 'here';

    my @steps;
    if ($volume->{sharing}) {
        # A migration was broken off. A silent node goes first, so that one that answers is left.
        my $gone = (first { !answers($cluster, $_) } @others) // $others[0];
        push @steps, ['volume', 'unshare', $name, $gone, answers($cluster, $gone) ? () : ('--force', '--yes')];
        @others = grep { $_ ne $gone } @others;
    }
    return (@steps, \@attach) if !@others;
    return (@steps, ['volume', 'detach', $name], \@attach) if answers($cluster, $others[0]);
    return (@steps, [@attach, '--takeover', '--yes']);
}

sub activate_volume {
    my ($class, $storeid, $scfg, $volname, $snapname) = @_;
    my ($vmid, $is_base) = ($class->parse_volname($volname))[2, 5];
    my $name = volume_name($storeid, $volname, $snapname);
    if ($snapname) {
        create_volume($scfg, $name, '--from', snapshot_of($storeid, $volname, $snapname), '--if-not-exists');
    } elsif ($is_base) {
        provide_base_snapshot($storeid, $volname);
    }
    my $cluster = cluster_after_copies($name);
    my $volume = find_volume($cluster, $name) or die "qublk: there is no disk $storeid:$volname\n";
    # Any host may have what nobody writes to.
    my ($whereabouts, @options) =
        $snapname || $is_base ? ('here', '--read-only') : whereabouts("$storeid:$volname", $vmid);
    qublk(@$_) for activation($cluster, $volume, $whereabouts, @options, '--' . frontend_of($scfg));
    return 1;
}

# After a migration this runs on the source; after a failed one, on the destination.
sub deactivate_volume {
    my ($class, $storeid, $scfg, $volname, $snapname) = @_;
    my $name = volume_name($storeid, $volname, $snapname);

    # Proxmox VE does not always wait for QEMU's exit, and the other host may deactivate at the same time.
    my $limit = time() + RELEASE_LIMIT_SECONDS;
    while (1) {
        my $cluster = cluster();
        my $volume = find_volume($cluster, $name);
        # While the cluster copies to a volume, the attachment is that job's.
        return 1 if !$volume || $volume->{restore} || !any { $_ eq $cluster->{node} } holders_of($volume);
        my ($code, $answer) =
            attempt('volume', $volume->{sharing} ? ('unshare', $name, $cluster->{node}) : ('detach', $name));
        last if $code == 0;
        die "qublk: $answer\n" if $code != BUSY || time() > $limit;
        sleep(1);
    }
    delete_view(cluster(), $name) if $snapname;
    return 1;
}

1;
