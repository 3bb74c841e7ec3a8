package PVE::Storage::Custom::QublkPlugin;

# The Proxmox VE storage type "qublk". Disk vm-100-disk-0 of storage "fast" is the volume fast.vm-100-disk-0,
# so a storage sees neither the disks of another nor volumes that Proxmox VE did not create.

use strict;
use warnings;

use Digest::SHA qw(sha256_hex);
use IO::Socket::UNIX;
use JSON::PP qw(decode_json);
use List::Util qw(all any first max min sum0);
use Socket qw(SOL_SOCKET SO_RCVTIMEO SO_SNDTIMEO);

use PVE::Cluster;
use PVE::INotify;
use PVE::Tools;

use base qw(PVE::Storage::Plugin);

use constant {
    NEWEST_API => 15,
    BUSY => 6, # Exit codes of qublk.
    TIMED_OUT => 8,
    STATUS_LIMIT_SECONDS => 10, # pvestatd asks all storages of the host in turn.
    COMMAND_LIMIT_SECONDS => 50, # Proxmox VE allows 60 s under the lock of a storage.
    ATTACH_LIMIT_SECONDS => 300,
    RELEASE_LIMIT_SECONDS => 10,
    RECONNECT_SECONDS => 600,
    SLOWEST_COPY_BYTES_PER_SECOND => 5 << 20,
    DEFAULT_REPLICAS => 3,
    BASE_SNAPSHOT => '__base__', # A user's snapshot begins with a letter.
    STREAM_FORMAT => 'raw+size', # The size in 64 bits, little-endian, and then all bytes.
    PIECE_BYTES => 1 << 20,
    HOLE_BYTES => 1 << 16, # An import skips zeros in units of this size.
    MOST_KEYS => 255, # In one query of the cluster filesystem.
};

use constant DISK_NAME => qr/\A((vm|base)-(\d+)-[a-z0-9][a-z0-9.-]*)\z/;

# The keys of a guest's configuration that name the disks which it uses.
use constant DISK_KEYS => [
    (map { "ide$_" } 0 .. 3), (map { "sata$_" } 0 .. 5), (map { "scsi$_" } 0 .. 30),
    (map { "virtio$_" } 0 .. 15), qw(efidisk0 tpmstate0 vmstate rootfs), (map { "mp$_" } 0 .. 255),
];

# Has a file for each volume whose deletion has failed. All hosts see it, also while their daemons are down.
our $MARKS = '/etc/pve/priv/qublk';

push @PVE::Storage::Plugin::SHARED_STORAGE, 'qublk';

# Proxmox VE refuses a version above its own. Versions 10 to 15 only add to what this plugin uses.
sub api { return min(PVE::Storage::APIVER(), NEWEST_API); }

sub type { return 'qublk'; }

sub plugindata {
    return {
        content => [{ images => 1, rootdir => 1 }, { images => 1 }],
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
        'qublk-ack' => {
            description => 'Whether each write to a new disk waits for stable storage (durable).',
            type => 'string',
            enum => ['applied', 'durable'],
            default => 'applied',
        },
        'qublk-checksums' => {
            description => 'Verify every read of each new disk, so that none is zero-copy.',
            type => 'boolean',
            default => 0,
        },
        'qublk-block-size' => {
            description => 'Logical block size of each new disk, in bytes.',
            type => 'string',
            enum => ['512', '4096'],
            default => '512',
        },
        'qublk-local' => {
            description => 'Whether a replica of each new disk follows its guest to another host.',
            type => 'string',
            enum => ['stay', 'follow'],
            default => 'stay',
        },
        'qublk-scrub' => {
            description => 'How often the replicas of each new disk are compared.',
            type => 'string',
            enum => ['never', 'daily', 'weekly', 'monthly'],
            default => 'monthly',
        },
        'qublk-limit-iops' => {
            description => 'Most requests per second of each new disk.',
            type => 'integer',
            minimum => 10,
        },
        'qublk-limit-bandwidth' => {
            description => 'Most MiB per second of each new disk.',
            type => 'integer',
            minimum => 5,
        },
        'qublk-limit-burst' => {
            description => 'For how many seconds each new disk saves up what it does not use of its limits.',
            type => 'integer',
            minimum => 1,
            maximum => 3600,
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
        (map { $_ => { optional => 1 } } keys properties()->%*, qw(nodes disable content shared bwlimit)),
        'qublk-frontend' => { optional => 1, fixed => 1 },
    };
}

# --- The command qublk ---

# The daemons of Proxmox VE run in taint mode.
my sub trusted { return ($_[0] =~ /\A(.*)\z/s)[0]; }

# Returns the exit code, and the answer or else the message.
my sub attempt {
    my ($seconds, @words) = @_;
    my ($output, $error) = ('', '');
    my $code = eval {
        PVE::Tools::run_command(
            ['qublk', (map { trusted($_) } @words), '--json'],
            outfunc => sub { $output .= "$_[0]\n" },
            errfunc => sub { $error .= "$_[0]\n" },
            noerr => 1,
            timeout => $seconds,
        );
    };
    if (!defined($code)) {
        die $@ if $@ !~ /got timeout/;
        return (TIMED_OUT, "'qublk @words' has not ended within $seconds s, and the daemon may still carry "
            . 'it out; see: systemctl status qublk');
    }
    return (0, $output ? decode_json(trusted($output)) : undef) if $code == 0;
    # A job that has failed is an answer, whose last step says why.
    my $message = eval { decode_json($error)->{message} } // eval { decode_json($output)->{step} } // $error;
    chomp($message);
    return ($code, $message || 'the command does not run; install the package qublk');
}

my sub qublk_within {
    my ($code, $answer) = attempt(@_);
    die "qublk: $answer\n" if $code;
    return $answer;
}

my sub qublk { return qublk_within(COMMAND_LIMIT_SECONDS, @_); }

# The time limit for what may copy all of a volume.
my sub copy_seconds {
    my ($volume) = @_;
    return ATTACH_LIMIT_SECONDS + int($volume->{sizeBytes} / SLOWEST_COPY_BYTES_PER_SECOND);
}

my sub cluster {
    my ($seconds) = @_;
    my $cluster = qublk_within($seconds // COMMAND_LIMIT_SECONDS, 'status');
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

my sub require_volume {
    my ($cluster, $name) = @_;
    return find_volume($cluster, $name) // die "qublk: there is no volume $name\n";
}

# The cluster, once it no longer copies to that volume, from that snapshot, or from any snapshot of "VOLUME@".
my sub cluster_after_copies {
    my ($name, $seconds) = @_;
    my $began = time();
    for (my $is_told = 0; ; sleep(1)) {
        my $cluster = cluster();
        my $busy = first {
            my $source = $_->{restore} && !$_->{restore}->{problem} && $_->{restore}->{snapshot};
            $source && $_->{standing} ne 'deleting'
                && any { $_ eq $name } $_->{name}, $source, $source =~ s/@.*/@/r;
        } $cluster->{volumes}->@* or return $cluster;
        my $goal = "volume $busy->{name} has the contents of $busy->{restore}->{snapshot}";
        die "qublk: try again when $goal; see: qublk job list\n"
            if time() - $began > ($seconds // copy_seconds($busy));
        # The standard output may carry an export.
        print STDERR "qublk: waiting until $goal\n" if !$is_told++;
    }
}

# The nodes on which a volume can be used: none, one, or two during a migration.
my sub holders_of {
    my ($volume) = @_;
    return map { $volume->{sharing}->{$_}->{node} } qw(source destination) if $volume->{sharing};
    return $volume->{attachment} ? ($volume->{attachment}->{node}) : ();
}

# Such an attachment has no frontend, and gives way to an attach.
my sub is_attached_for_job {
    my ($volume) = @_;
    my $asked = ($volume->{attachment} // {})->{requested};
    return $asked && !$asked->{ublk} && !any { defined($asked->{$_}) } qw(nbd vhostUser nvme);
}

my sub answers {
    my ($cluster, $node) = @_;
    return !!any { $_->{name} eq $node && $_->{isReachable} } $cluster->{nodes}->@*;
}

my sub run_directory { return trusted($ENV{QUBLK_RUN_DIR} || '/run/qublk'); }

my sub device_of { return run_directory() . "/devices/$_[0]"; }

my sub socket_of { return run_directory() . "/volumes/$_[0].nbd"; }

# Maps each guest that has a disk under one of these keys to its entry there, with its options.
my sub entries_of {
    my ($volid, @keys) = @_;
    my %entries;
    while (my @some = splice(@keys, 0, MOST_KEYS)) {
        my $disks = PVE::Cluster::get_guest_config_properties(\@some);
        for my $vmid (keys %$disks) {
            $entries{$vmid} = $_ for grep { /(?:\A|=)\Q$volid\E(?:,|\z)/ } values $disks->{$vmid}->%*;
        }
    }
    return \%entries;
}

# The guest that uses a disk. On a shared storage that need not be the one in the disk's name, which counts if
# it uses the disk too, or if no guest does yet. Undefined if several others do.
my sub guest_of {
    my ($volid, $namesake) = @_;
    my @users = keys entries_of($volid, DISK_KEYS->@*)->%*;
    return $namesake if !@users || any { $_ == $namesake } @users;
    return @users == 1 ? $users[0] : undef;
}

my sub lock_of { return PVE::Cluster::get_guest_config_property('lock', $_[0])->{ $_[0] }->{lock} // ''; }

my sub is_container { return ((PVE::Cluster::get_vmlist()->{ids}->{ $_[0] } // {})->{type} // '') eq 'lxc'; }

# Whether a guest belongs to this host, and whether it is arriving here. A guest belongs to the source until
# the end of its migration, and the HA manager gives it to another host only after it has fenced the old one.
my sub whereabouts {
    my ($volid, $namesake) = @_;
    PVE::Cluster::cfs_update();
    my $vmid = guest_of($volid, $namesake) // return 'unknown';
    my $guest = PVE::Cluster::get_vmlist()->{ids}->{$vmid} or return 'unknown';
    return 'here' if $guest->{node} eq PVE::INotify::nodename();
    # A container never migrates live, and two hosts must not mount its filesystem.
    return lock_of($vmid) eq 'migrate' && !is_container($vmid) ? 'arriving' : 'elsewhere';
}

my sub mark_of { return trusted("$MARKS/$_[0]"); }

# Proxmox VE destroys a guest even if a disk stays, which the next guest with that VMID would then own.
my sub is_abandoned {
    my ($name) = @_;
    return 0 if !-e mark_of($name);
    PVE::Cluster::cfs_update();
    return !entries_of($name =~ s/\./:/r, DISK_KEYS->@*, map { "unused$_" } 0 .. 255)->%*;
}

my sub refuse_abandoned {
    my ($name) = @_;
    die "qublk: volume $name is left from a deletion that has failed, and belongs to no guest\n"
        if is_abandoned($name);
    return;
}

my sub frontend_of { return $_[0]->{'qublk-frontend'} // 'ublk'; }

my sub create_volume {
    my ($scfg, $name, @options) = @_;
    push @options, '--replicas', $scfg->{'qublk-replicas'} if $scfg->{'qublk-replicas'};
    push @options, '--class', $scfg->{'qublk-class'} if $scfg->{'qublk-class'};
    qublk('volume', 'create', $name, '--allow-degraded', @options);
    unlink(mark_of($name));
    return;
}

# What a guest's disk gets from its storage, and a view does not.
my sub disk_options {
    my ($scfg) = @_;
    my %units = ('limit-bandwidth' => 'M', 'limit-burst' => 's');
    my @options = map { ("--$_", $scfg->{"qublk-$_"} . ($units{$_} // '')) }
        grep { $scfg->{"qublk-$_"} } qw(ack local scrub limit-iops limit-bandwidth limit-burst);
    push @options, '--checksums' if $scfg->{'qublk-checksums'};
    return @options;
}

my sub rounded_up {
    my ($bytes, $unit) = @_;
    return $bytes + -$bytes % $unit;
}

my sub create_disk {
    my ($scfg, $name, $bytes) = @_;
    my $block = $scfg->{'qublk-block-size'} // 512;
    # QEMU moves a disk only to one of the very same size.
    $block = 512 if $bytes % $block;
    my @shape = ('--size', rounded_up($bytes, $block), '--block-size', $block);
    create_volume($scfg, $name, @shape, disk_options($scfg));
    return;
}

# Takes a volume from this node. Proxmox VE waits neither for QEMU's exit nor for a lazy unmount, and the
# other host of a migration may release the volume at the same time.
my sub release {
    my ($name) = @_;
    for (my $limit = time() + RELEASE_LIMIT_SECONDS; ; sleep(1)) {
        my $cluster = cluster();
        my $volume = find_volume($cluster, $name);
        # While the cluster copies to a volume, the attachment is that job's.
        return 0 if !$volume || $volume->{restore} || !any { $_ eq $cluster->{node} } holders_of($volume);
        my @words = $volume->{sharing} ? ('unshare', $name, $cluster->{node}) : ('detach', $name);
        my ($code, $answer) = attempt(ATTACH_LIMIT_SECONDS, 'volume', @words);
        return 1 if $code == 0;
        die "qublk: $answer\n" if $code != BUSY || time() > $limit;
    }
}

# The job of a copy, and its attachment, end a moment after the volume has its contents.
my sub attempt_after_job {
    my @words = @_;
    for (my $limit = time() + RELEASE_LIMIT_SECONDS; ; sleep(1)) {
        my ($code, $answer) = attempt(COMMAND_LIMIT_SECONDS, @words);
        return ($code, $answer) if $code != BUSY || time() > $limit;
    }
}

my sub aside_name {
    my ($volume) = @_;
    return ($volume->{name} =~ s/\..*//r) . '.deleted-' . substr($volume->{id}, 0, 16);
}

# Refused while the volume is in use.
my sub detach_everywhere {
    my ($cluster, $volume, $may_force) = @_;
    return if !holders_of($volume) || $volume->{restore};
    my $is_forced = $may_force && !any { answers($cluster, $_) } holders_of($volume);
    # A host has died during a migration. The other one still refuses if it uses the volume.
    my $silent = first { !answers($cluster, $_) } holders_of($volume);
    qublk('volume', 'unshare', $volume->{name}, $silent, '--force', '--yes')
        if $may_force && $silent && !$is_forced;
    qublk('volume', 'detach', $volume->{name}, $is_forced ? ('--force', '--yes') : ());
    return;
}

# Refused while the volume is in use. A deletion that only waits for a node counts as done.
my sub delete_volume {
    my ($cluster, $volume, $may_force) = @_;
    my $name = $volume->{name};
    die "qublk: volume $name is protected; to allow its deletion: qublk volume unprotect $name\n"
        if $volume->{isProtected};
    my @snapshots = $volume->{snapshots} ? qublk('snapshot', 'list', $name)->{snapshots}->@* : ();
    if (my $unseen = first { !$_->{isScheduled} && $_->{name} !~ /\Apve-/ } @snapshots) {
        die "qublk: volume $name has the snapshot $unseen->{name}, which Proxmox VE does not show; "
            . "see: qublk snapshot list $name\n";
    }
    detach_everywhere($cluster, $volume, $may_force);

    # The volume keeps its name until that node is back, but the next guest may need vm-VMID-cloudinit.
    if (!all { answers($cluster, $_->{node}) } $volume->{replicas}->@*) {
        my $aside = aside_name($volume);
        my ($code, $answer) = attempt(COMMAND_LIMIT_SECONDS, 'volume', 'rename', $name, $aside);
        die "qublk: $answer\n" if $code == TIMED_OUT;
        # A job on the volume prevents a new name, but not the deletion. An interrupted command may have
        # done its work.
        $name = $aside if $code == 0 || find_volume(cluster(), $aside);
    }

    my ($code, $answer) = attempt_after_job('volume', 'delete', $name, '--yes', '--if-exists');
    my $left = $code && find_volume(cluster(), $name);
    return if !$left || $left->{standing} eq 'deleting';
    qublk('volume', 'rename', $name, $volume->{name}) if $name ne $volume->{name};
    die "qublk: $answer\n";
}

# A task may have ended between the new name and the deletion, and Proxmox VE no longer sees that volume.
my sub finish_deletions {
    my ($cluster) = @_;
    attempt(COMMAND_LIMIT_SECONDS, 'volume', 'delete', $_->{name}, '--yes', '--if-exists')
        for grep { $_->{standing} ne 'deleting' && $_->{name} eq aside_name($_) } $cluster->{volumes}->@*;
    return;
}

my sub delete_view {
    my ($cluster, $name) = @_;
    my $view = find_volume($cluster, $name) or return;
    release($name) if holders_of($view);
    delete_volume($cluster, $view, 'may force');
    return;
}

my sub delete_views {
    my ($cluster, $storeid, $volname) = @_;
    my $view = qr/\A\Q$storeid\E\.view-[0-9a-f]+\.\Q$volname\E\z/;
    delete_view($cluster, $_) for grep { /$view/ } map { $_->{name} } $cluster->{volumes}->@*;
    return;
}

my sub abandoned_disks {
    my ($storeid) = @_;
    opendir(my $marks, $MARKS) or return;
    return grep { is_abandoned("$storeid.$_") } map { /\A\Q$storeid\E\.(.+)\z/ } readdir($marks);
}

# Frees the names of abandoned disks. Their data stays, because their deletion was refused. Needs the lock.
my sub set_abandoned_aside {
    my ($storeid) = @_;
    for my $volname (abandoned_disks($storeid)) {
        my ($name, $vmid) = (volume_name($storeid, $volname), ($volname =~ DISK_NAME)[2]);
        eval {
            my $cluster = cluster(STATUS_LIMIT_SECONDS);
            my $volume = find_volume($cluster, $name);
            if ($volume && $volume->{standing} ne 'deleting') {
                my $kept = "$storeid.kept-$vmid-" . substr($volume->{id}, 0, 16);
                delete_views($cluster, $storeid, $volname);
                detach_everywhere($cluster, $volume, 'may force');
                qublk('volume', 'rename', $name, $kept);
                warn "qublk: the data of disk $storeid:$volname is kept as volume $kept\n";
            }
            unlink(mark_of($name));
            1;
        } or warn $@;
    }
    return;
}

# --- The storage ---

my sub check_content {
    my ($storeid, $scfg) = @_;
    die "qublk: containers need a device, but storage $storeid uses NBD; add a second storage for them\n"
        if frontend_of($scfg) eq 'nbd' && ($scfg->{content} // {})->{rootdir};
    return;
}

sub on_add_hook {
    my ($class, $storeid, $scfg) = @_;
    die "qublk: the storage's name begins the names of its volumes, so '$storeid' may have only "
        . "lowercase letters, digits and '-', and at most 24 of them\n"
        if $storeid !~ /\A[a-z][a-z0-9-]{0,23}\z/;
    check_content($storeid, $scfg);
    return;
}

sub on_update_hook_full {
    my ($class, $storeid, $scfg, $update) = @_;
    check_content($storeid, { %$scfg, %$update });
    return;
}

# A failure here would keep Proxmox VE from calling free_image, which has work to do even without the daemon.
sub activate_storage { return 1; }

# For each node that has any, the disks that may hold the storage's replicas.
my sub disks_by_node {
    my ($cluster, $class) = @_;
    my @nodes = grep { !$_->{isWitness} && $_->{standing} !~ /\A(removed|draining)\z/ } $cluster->{nodes}->@*;
    my $fits = sub { !$_[0]->{isDraining} && ($class eq 'any' || $class eq ($_[0]->{class} // '')) };
    # A node that lists no disks has the figures of its only one.
    return grep { @$_ } map { [grep { $fits->($_) } ($_->{disks} // [$_])->@*] } @nodes;
}

# How many bytes of guests fit into the space of some nodes. A node holds only one replica of each byte, so
# a large node does not make up for small ones.
my sub capacity {
    my ($replicas, @bytes) = @_;
    @bytes = sort { $b <=> $a } @bytes;
    return int(min(map { sum0(@bytes[$_ .. $#bytes]) / ($replicas - $_) } 0 .. $replicas - 1));
}

# Space that is promised to thin disks is neither used nor available.
sub status {
    my ($class, $storeid, $scfg) = @_;
    my $cluster = cluster(STATUS_LIMIT_SECONDS);
    if (abandoned_disks($storeid)) {
        my $work = sub { set_abandoned_aside($storeid) };
        eval { $class->cluster_lock_storage($storeid, $scfg->{shared}, 1, $work); 1 } or warn $@;
    }
    my @nodes = disks_by_node($cluster, $scfg->{'qublk-class'} || 'any');
    my @known = grep { $_->{totalBytes} } map { @$_ } @nodes or return (0, 0, 0, 1);
    my $replicas = min($scfg->{'qublk-replicas'} // DEFAULT_REPLICAS, scalar(@nodes));
    my $measure = sub {
        my ($bytes_of) = @_;
        # A silent node does not tell its space, but the storage has not shrunk.
        my $usual = sum0(map { $bytes_of->($_) } @known) / @known;
        my @bytes = map { sum0(map { $_->{totalBytes} ? $bytes_of->($_) : $usual } @$_) } @nodes;
        return capacity($replicas, @bytes);
    };
    my $total = $measure->(sub { $_[0]->{totalBytes} });
    my $free = $measure->(sub { $_[0]->{freeBytes} });
    my $unpromised = $measure->(sub {
        my ($disk) = @_;
        my $offered = ($disk->{freeBytes} - ($disk->{keptFreeBytes} // 0)) * ($cluster->{overcommit} // 1);
        return max(0, $offered - ($disk->{promisedBytes} // 0));
    });
    return ($total, min($free, $unpromised), $total - $free, 1);
}

# --- Disks ---

sub parse_volname {
    my ($class, $volname) = @_;
    my ($name, $kind, $vmid) = $volname =~ DISK_NAME
        or die "qublk: '$volname' is not vm-VMID-NAME in lowercase letters, digits, '-' and '.'\n";
    return ('images', $name, $vmid, undef, undef, $kind eq 'base', 'raw');
}

sub path {
    my ($class, $scfg, $volname, $storeid, $snapname) = @_;
    my ($vtype, $name, $vmid) = $class->parse_volname($volname);
    my $volume = volume_name($storeid, $name, $snapname);
    my $path = frontend_of($scfg) eq 'ublk'
        ? device_of($volume)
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

# Proxmox VE maps the disks of containers, and the state of a TPM.
sub map_volume {
    my ($class, $storeid, $scfg, $volname, $snapname) = @_;
    my ($path, $namesake) = $class->path($scfg, $volname, $storeid, $snapname);
    if (frontend_of($scfg) eq 'ublk') {
        # "pct resize" does not activate the disk again after volume_resize.
        $class->activate_volume($storeid, $scfg, $volname, $snapname) if !-b $path;
        return $path;
    }
    my $vmid = guest_of("$storeid:$volname", $namesake) // $namesake;
    check_content($storeid, $scfg) if is_container($vmid);
    die "qublk: the state of a TPM needs a device or a file, but storage $storeid uses NBD; move it to another "
        . "storage, whose name replaces STORAGE: qm disk move $vmid tpmstate0 STORAGE --delete 1\n";
}

# A disk counts as full if none of its nodes tells.
my sub used_bytes {
    my ($volume) = @_;
    my $most = max(map { $_->{allocatedBytes} // () } $volume->{replicas}->@*);
    return min($volume->{sizeBytes}, $most // ());
}

sub list_images {
    my ($class, $storeid, $scfg, $vmid, $vollist) = @_;
    my @images;
    for my $volume (cluster(STATUS_LIMIT_SECONDS)->{volumes}->@*) {
        next if $volume->{standing} eq 'deleting';
        my ($volname, $owner) = $volume->{name} =~ /\A\Q$storeid\E\.((?:vm|base)-(\d+)-.+)\z/ or next;
        my $volid = "$storeid:$volname";
        next if $vollist ? !any { $_ eq $volid } @$vollist : defined($vmid) && $owner != $vmid;
        next if is_abandoned($volume->{name});
        push @images, {
            volid => $volid, vmid => $owner, format => 'raw',
            size => $volume->{sizeBytes}, used => used_bytes($volume),
        };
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
    set_abandoned_aside($storeid);
    $name ||= $class->find_free_diskname($storeid, $scfg, $vmid, $format);
    die "qublk: the name '$name' must begin with vm-$vmid-\n" if $name !~ /\Avm-$vmid-/;
    # The name for a guest's RAM ends in that of its snapshot, which may not fit. Proxmox VE takes the answer.
    $name = free_name($storeid, "$vmid-state") if $name =~ /\Avm-$vmid-state-/;
    $class->parse_volname($name);
    create_disk($scfg, volume_name($storeid, $name), int($kibibytes * 1024));
    return $name;
}

my sub delete_disk {
    my ($storeid, $volname, $vmid, $is_base) = @_;
    my $name = volume_name($storeid, $volname);
    my $cluster = cluster_after_copies("$name\@", COMMAND_LIMIT_SECONDS);
    finish_deletions($cluster);
    my $volume = find_volume($cluster, $name) or return;
    my $is_ours = $is_base || whereabouts("$storeid:$volname", $vmid) eq 'here';

    # A restore, which has the lock "create", frees the old disks before it asks for new ones.
    my $answering = grep { answers($cluster, $_->{node}) } $volume->{replicas}->@*;
    my $needed = ($volume->{degrade} // '') eq 'auto' ? 1 : $volume->{writeQuorum};
    die "qublk: the disk $storeid:$volname stays, because too few of its nodes answer to create it again; "
        . "see: qublk node list\n" if $answering < $needed && lock_of($vmid) eq 'create';

    delete_views($cluster, $storeid, $volname);
    delete_volume($cluster, $volume, $is_ours);
    return;
}

sub free_image {
    my ($class, $storeid, $scfg, $volname) = @_;
    my ($vmid, $is_base) = ($class->parse_volname($volname))[2, 5];
    my $mark = mark_of(volume_name($storeid, $volname));
    if (eval { delete_disk($storeid, $volname, $vmid, $is_base); 1 }) {
        unlink($mark);
        return;
    }
    my $error = $@;
    mkdir($MARKS);
    open(my $file, '>', $mark) or die "${error}qublk: cannot create $mark: $!\n";
    close($file);
    die "${error}qublk: once no guest lists the disk, it is hidden, and kept as volume "
        . "$storeid.kept-$vmid-ID\n";
}

sub volume_size_info {
    my ($class, $scfg, $storeid, $volname, $seconds) = @_;
    my $name = volume_name($storeid, $volname);
    refuse_abandoned($name);
    my $volume = qublk_within($seconds || COMMAND_LIMIT_SECONDS, 'volume', 'show', $name);
    return wantarray ? ($volume->{sizeBytes}, 'raw', used_bytes($volume), undef) : $volume->{sizeBytes};
}

sub volume_resize {
    my ($class, $scfg, $storeid, $volname, $bytes, $running, $snapname) = @_;
    die "qublk: a snapshot cannot be resized\n" if $snapname;
    die "qublk: QEMU cannot grow an NBD disk that it uses; shut the guest down first\n"
        if $running && frontend_of($scfg) eq 'nbd';
    my $name = volume_name($storeid, $volname);
    $bytes = rounded_up($bytes, qublk('volume', 'show', $name)->{blockBytes});
    my $volume = qublk_within(ATTACH_LIMIT_SECONDS, 'volume', 'resize', $name, $bytes);
    return if !($volume->{attachment} // {})->{deviceSizeBytes};

    my $problem = 'qublk: the disk has grown, but this kernel cannot grow its device (Linux 6.16 can)';
    die "$problem; shut the guest down, then run: qm disk rescan\n" if $running;
    # Proxmox VE leaves the disk of a stopped guest active. The next activation makes a new device.
    return if eval { release($name); 1 };
    my $error = $@;
    # A container is never said to be running.
    die $error if !is_container(($class->parse_volname($volname))[2]);
    die "$error$problem; shut the container down, then resize the disk by +1M to grow its filesystem\n";
}

sub volume_has_feature {
    my ($class, $scfg, $feature, $storeid, $volname, $snapname) = @_;
    # This is the only call of "qm template" before it takes the lock, under which no long copy can end.
    cluster_after_copies(volume_name($storeid, $volname)) if $feature eq 'template';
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
    cluster_after_copies($name, COMMAND_LIMIT_SECONDS);
    qublk('volume', 'detach', $name);    # Refused while it is in use.
    my ($code, $answer) = attempt_after_job('volume', 'rename', $name, volume_name($storeid, $renamed));
    die "qublk: $answer\n" if $code != 0;
    unlink(mark_of($_)) for $name, volume_name($storeid, $renamed);
    return "$storeid:$renamed";
}

# --- Snapshots, templates and clones ---

# A backup mounts a container's snapshot without replaying its journal.
sub volume_snapshot_needs_fsfreeze { return 1; }

sub volume_snapshot {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    my $name = volume_name($storeid, $volname);
    my $cluster = cluster_after_copies($name);
    # A view outlives a snapshot that was deleted with qublk, and must not pass for this one.
    delete_view($cluster, volume_name($storeid, $volname, $snapname));
    my $seconds = copy_seconds(require_volume($cluster, $name));
    qublk_within($seconds, 'snapshot', 'create', $name, '--name', snapshot_name($snapname));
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
    my $volume = require_volume(cluster_after_copies($name), $name);
    # A stopped guest's disk may still be active, on any host. It leaves that one as it would for a start.
    if (holders_of($volume) && !$volume->{restore}) {
        $class->activate_volume($storeid, $scfg, $volname);
        $class->deactivate_volume($storeid, $scfg, $volname);
    }
    # Proxmox VE would neither show an undo snapshot nor ever delete it.
    qublk_within(copy_seconds($volume),
        'snapshot', 'rollback', snapshot_of($storeid, $volname, $snapname), '--yes', '--no-undo');
    return;
}

# Proxmox VE ends create_base and clone_image after 60 s, and without reflinks a snapshot may take longer. So
# a template's disk gets its snapshot at its activation, which precedes every clone. Returns why it has none.
my sub provide_base_snapshot {
    my ($name, $seconds) = @_;
    my @create = ('snapshot', 'create', $name, '--name', snapshot_name(BASE_SNAPSHOT), '--if-not-exists');
    for (my $limit = time() + $seconds; ; sleep(1)) {
        my ($code, $answer) = attempt(max(1, $limit - time()), @create);
        return if $code == 0;
        # Clones may begin together. A command that was killed gives the name up by itself.
        next if $code == BUSY && $answer =~ /is being taken/ && time() < $limit;
        return "qublk: volume $name can have only full clones, because it has no snapshot: $answer\n";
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
        my $problem = provide_base_snapshot(volume_name($storeid, $volname), COMMAND_LIMIT_SECONDS);
        die $problem if $problem;
        # The disk may have grown since its snapshot.
        @size = ('--size', scalar($class->volume_size_info($scfg, $storeid, $volname)));
    }
    my $clone = $class->find_free_diskname($storeid, $scfg, $vmid);
    # Because of those 60 s, it is the clone's activation that waits for a copy.
    create_volume($scfg, volume_name($storeid, $clone), disk_options($scfg),
        '--from', snapshot_of($storeid, $volname, $snapname || BASE_SNAPSHOT), @size, '--no-wait');
    return $clone;
}

# --- Disks follow their guests ---

# The commands that make a volume usable on this node. qublk refuses to take it from a node that uses it,
# unless it is forced; that is done only for a guest of this host, to a node that does not answer.
my sub activation {
    my ($cluster, $volume, $whereabouts, @options) = @_;
    my ($name, $here) = ($volume->{name}, $cluster->{node});
    my @attach = ('volume', 'attach', $name, @options);
    my @others = grep { $_ ne $here } holders_of($volume);
    return \@attach if !@others || is_attached_for_job($volume);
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
    refuse_abandoned(volume_name($storeid, $volname));
    if ($snapname) {
        my $snapshot = snapshot_of($storeid, $volname, $snapname);
        create_volume($scfg, $name, '--from', $snapshot, '--if-not-exists', '--no-wait');
    } elsif ($is_base) {
        # A backup, a full clone and a move need no snapshot.
        my $problem = provide_base_snapshot($name, copy_seconds(qublk('volume', 'show', $name)));
        warn $problem if $problem;
    }
    my $cluster = cluster_after_copies($name);
    my $volume = require_volume($cluster, $name);
    # Any host may have what nobody writes to.
    my ($whereabouts, @options) =
        $snapname || $is_base ? ('here', '--read-only') : whereabouts("$storeid:$volname", $vmid);
    # QEMU drops the destination's page cache, but in this mode it does not write the source's back.
    die "qublk: the disk $storeid:$volname has cache=unsafe, so a live migration would lose writes; "
        . "choose another cache mode, and restart the guest\n"
        if $whereabouts eq 'arriving' && frontend_of($scfg) eq 'ublk'
        && any { /(?:\A|,)cache=unsafe(?:,|\z)/ } values entries_of("$storeid:$volname", DISK_KEYS->@*)->%*;
    qublk_within(ATTACH_LIMIT_SECONDS, @$_)
        for activation($cluster, $volume, $whereabouts, @options, '--' . frontend_of($scfg));
    unlink(mark_of($name));    # Its guest goes on using it.
    return 1;
}

# After a migration this runs on the source; after a failed one, on the destination.
sub deactivate_volume {
    my ($class, $storeid, $scfg, $volname, $snapname) = @_;
    my $name = volume_name($storeid, $volname, $snapname);
    delete_view(cluster(), $name) if release($name) && $snapname;
    return 1;
}

# --- Import and export ---

my sub read_exactly {
    my ($handle, $length, $what) = @_;
    my $bytes = '';
    while (length($bytes) < $length) {
        my $count = sysread($handle, $bytes, $length - length($bytes), length($bytes));
        next if $count || !defined($count) && $!{EINTR};
        die "qublk: cannot read $what: " . (defined($count) ? 'it ends too early' : $!) . "\n";
    }
    return $bytes;
}

my sub write_all {
    my ($handle, $bytes, $what) = @_;
    local $SIG{PIPE} = 'IGNORE';
    for (my $done = 0; $done < length($bytes); ) {
        my $count = syswrite($handle, $bytes, length($bytes) - $done, $done);
        die "qublk: cannot write to $what: $!\n" if !defined($count) && !$!{EINTR};
        $done += $count // 0;
    }
    return;
}

# From proto.md of the nbd project.
use constant {
    NBD_FLAGS_FIXED_NEWSTYLE_NO_ZEROES => 3,
    NBD_OPT_EXPORT_NAME => 1,
    NBD_REQUEST_MAGIC => 0x25609513,
    NBD_SIMPLE_REPLY_MAGIC => 0x67446698,
    NBD_CMD_READ => 0,
    NBD_CMD_WRITE => 1,
    NBD_CMD_FLUSH => 3,
};

# Returns a function that carries out one request; the connection ends with it. QEMU's tools take no pipes.
my sub connect_nbd {
    my ($name) = @_;
    my $what = "volume $name";
    my $socket = IO::Socket::UNIX->new(Peer => trusted(socket_of($name)))
        or die "qublk: cannot connect to $what: $!\n";
    setsockopt($socket, SOL_SOCKET, $_, pack('l! l!', ATTACH_LIMIT_SECONDS, 0)) for SO_RCVTIMEO, SO_SNDTIMEO;
    read_exactly($socket, 18, $what); # The greeting.
    write_all($socket, pack('N', NBD_FLAGS_FIXED_NEWSTYLE_NO_ZEROES), $what);
    write_all($socket, pack('a8 N N/a*', 'IHAVEOPT', NBD_OPT_EXPORT_NAME, $name), $what);
    read_exactly($socket, 10, $what); # The size and the flags.
    return sub {
        my ($command, $offset, $length, $payload) = @_;
        my $header = pack('N x2 n x8 Q> N', NBD_REQUEST_MAGIC, $command, $offset, $length);
        write_all($socket, $header . ($payload // ''), $what);
        my ($magic, $error) = unpack('N N', read_exactly($socket, 16, $what));
        die "qublk: $what has failed a request with error $error; see: qublk volume explain $name\n"
            if $error || $magic != NBD_SIMPLE_REPLY_MAGIC;
        return read_exactly($socket, $command == NBD_CMD_READ ? $length : 0, $what);
    };
}

sub volume_import_formats {
    my ($class, $scfg, $storeid, $volname, $snapname, $base_snapshot, $with_snapshots) = @_;
    return $with_snapshots || defined($base_snapshot) ? () : (STREAM_FORMAT);
}

sub volume_export_formats { return volume_import_formats(@_); }

my sub check_stream {
    my ($format, $base_snapshot, $with_snapshots) = @_;
    die "qublk: a stream has the format " . STREAM_FORMAT . ", not $format\n" if $format ne STREAM_FORMAT;
    die "qublk: a stream has one whole disk, without its snapshots\n"
        if $with_snapshots || defined($base_snapshot);
    return;
}

my sub send_stream {
    my ($scfg, $name, $stream) = @_;
    my $size = qublk('volume', 'show', $name)->{sizeBytes};
    my ($nbd, $device);
    if (frontend_of($scfg) eq 'nbd') {
        $nbd = connect_nbd($name);
    } else {
        open($device, '<:raw', device_of($name)) or die "qublk: cannot open volume $name: $!\n";
    }
    write_all($stream, pack('Q<', $size), 'the stream');
    for (my $offset = 0; $offset < $size; $offset += PIECE_BYTES) {
        my $length = min(PIECE_BYTES, $size - $offset);
        my $piece =
            $nbd ? $nbd->(NBD_CMD_READ, $offset, $length) : read_exactly($device, $length, "volume $name");
        write_all($stream, $piece, 'the stream');
    }
    return;
}

sub volume_export {
    my ($class, $scfg, $storeid, $stream, $volname, $format, $snapname, $base_snapshot, $with_snapshots) = @_;
    check_stream($format, $base_snapshot, $with_snapshots);
    $class->activate_volume($storeid, $scfg, $volname, $snapname);
    eval { send_stream($scfg, volume_name($storeid, $volname, $snapname), $stream) };
    my $error = $@;
    $class->deactivate_volume($storeid, $scfg, $volname, $snapname) if $snapname;
    die $error if $error;
    return;
}

# The offsets and lengths of the parts that are not zeros.
my sub extents_of {
    my ($piece) = @_;
    my $map = join('', map { $_ eq "\0" x length($_) ? '0' : '1' } unpack('(a' . HOLE_BYTES . ')*', $piece));
    my @extents;
    while ($map =~ /1+/g) {
        my $start = $-[0] * HOLE_BYTES;
        push @extents, [$start, min($+[0] * HOLE_BYTES, length($piece)) - $start];
    }
    return @extents;
}

# NBD works on every host, and keeps the data out of the page cache.
my sub receive_stream {
    my ($name, $stream, $size) = @_;
    qublk_within(ATTACH_LIMIT_SECONDS, 'volume', 'attach', $name, '--nbd');
    my $nbd = connect_nbd($name);
    for (my $offset = 0; $offset < $size; $offset += PIECE_BYTES) {
        my $piece = read_exactly($stream, min(PIECE_BYTES, $size - $offset), 'the stream');
        $piece .= "\0" x (-length($piece) % 512);
        for my $extent (extents_of($piece)) {
            my ($start, $length) = @$extent;
            $nbd->(NBD_CMD_WRITE, $offset + $start, $length, substr($piece, $start, $length));
        }
    }
    die "qublk: the stream is longer than its header says\n" if sysread($stream, my $more, 1);
    $nbd->(NBD_CMD_FLUSH, 0, 0);
    return;
}

sub volume_import {
    my ($class, $scfg, $storeid, $stream, $volname, $format, undef, $base_snapshot, $with_snapshots,
        $may_rename) = @_;
    check_stream($format, $base_snapshot, $with_snapshots);
    my $size = unpack('Q<', read_exactly($stream, 8, 'the stream'));
    # Unlike an allocation, an import is called without the lock.
    $class->cluster_lock_storage($storeid, $scfg->{shared}, COMMAND_LIMIT_SECONDS, sub {
        set_abandoned_aside($storeid);
        my ($kind, $vmid) = $volname =~ /\A(vm|base)-(\d+)-/;
        my $is_usable = $volname =~ DISK_NAME && !find_volume(cluster(), volume_name($storeid, $volname));
        $volname = free_name($storeid, "$vmid-disk") =~ s/\Avm/$kind/r if $may_rename && $kind && !$is_usable;
        $class->parse_volname($volname);
        create_disk($scfg, volume_name($storeid, $volname), $size);
    });

    my $name = volume_name($storeid, $volname);
    return "$storeid:$volname" if eval {
        local @SIG{qw(HUP INT TERM)} = (sub { die "qublk: the import was interrupted\n" }) x 3;
        receive_stream($name, $stream, $size);
        release($name);
        1;
    };
    my $error = $@;
    eval { release($name); 1 } or $error .= $@;
    eval { $class->free_image($storeid, $scfg, $volname); 1 } or $error .= $@;
    die $error;
}

1;
