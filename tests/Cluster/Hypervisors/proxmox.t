# Calls the storage plugin as Proxmox VE does, against the running daemons alpha, beta and gamma. Kills beta.
# Usage: perl -T proxmox.t ublk|nbd RUN_OF_ALPHA RUN_OF_BETA RUN_OF_GAMMA PID_OF_BETA [guests|snapshots],
# with qublk on the PATH. The last word leaves out the other half.
use strict;
use warnings;

use File::Basename;
use File::Temp;
use IPC::Open2;
use JSON::PP;
use POSIX ();
use Test::More;

my ($directory, $frontend, $victim, $half, %run);
($directory, $ENV{PATH}, $frontend, @run{qw(alpha beta gamma)}, $victim, $half) =
    map { /(.*)/ } dirname(__FILE__), $ENV{PATH}, @ARGV;
$half //= 'both';
delete @ENV{qw(IFS CDPATH ENV BASH_ENV)};
unshift @INC, $directory, "$directory/../../../deploy/proxmox";
require ProxmoxStandIn;
require QublkPlugin;
no warnings 'once';

my $plugin = 'PVE::Storage::Custom::QublkPlugin';
my $storage = { type => 'qublk', 'qublk-frontend' => $frontend };
my $disk = 'vm-100-disk-0';
my $in_use = $frontend eq 'nbd' ? qr/NBD clients use/ : qr/in use/;

sub on {
    ($ProxmoxStandIn::host, $ENV{QUBLK_RUN_DIR}) = ($_[0], $run{ $_[0] });
    return $plugin;
}

sub guest_on { $ProxmoxStandIn::guests{100} = { node => $_[0], lock => $_[1] }; }
sub activate { on($_[0])->activate_volume('fast', $storage, $disk); }
sub deactivate { on($_[0])->deactivate_volume('fast', $storage, $disk); }
sub listed { return [sort map { $_->{volid} } on('gamma')->list_images($_[0], $storage, @_[1, 2])->@*]; }
sub refused { like(eval { $_[0]->(); 'no error' } // $@, $_[1], "refused: $_[1]"); }

sub ask_gamma {
    on('gamma');
    return decode_json(scalar qx(qublk @_ --json));
}

sub held_by {
    my ($nodes, $what) = @_;
    my $volume = ask_gamma("volume show fast.$disk");
    my @sides =
        $volume->{sharing} ? $volume->{sharing}->@{qw(source destination)} : $volume->{attachment} // ();
    is(join(' ', map { $_->{node} } @sides), $nodes, $what);
}

# In place of a guest: qemu-io, which keeps the disk open. It is given a command, or nothing to end it.
sub start_qemu {
    my ($host, $is_blockdev) = @_;
    my $path = !$is_blockdev ? on($host)->path($storage, $disk, 'fast')
        : 'json:' . encode_json({ file => on($host)->qemu_blockdev_options($storage, 'fast', $disk, '10.0', {}) });
    my $pid = open2(my $output, my $input, qw(qemu-io --format raw --cache none), $path);
    local $/ = 'qemu-io> ';
    readline($output) // die "qemu-io cannot open $path";
    return sub {
        my ($command) = @_;
        return close($input) && waitpid($pid, 0) if !$command;
        local $/ = 'qemu-io> ';
        print {$input} "$command\n";
        like(scalar(readline($output)), qr{\A(read|wrote) 4096/4096}, $command);
    };
}

sub features {
    my @disk = @_;
    return join(' ', grep { $plugin->volume_has_feature($storage, $_, 'fast', @disk) }
        qw(snapshot clone template copy sparseinit rename replicate));
}

sub volumes { return [sort map { $_->{name} } ask_gamma('volume list')->@*]; }
sub snapshots_of { return [sort map { $_->{name} } ask_gamma("snapshot list fast.$_[0]")->{snapshots}->@*]; }

# Like Proxmox VE, these two activate a disk and leave it active.
sub path_on {
    my ($host, $volname, $snapname) = @_;
    on($host)->activate_volume('fast', $storage, $volname, $snapname);
    return scalar($plugin->path($storage, $volname, 'fast', $snapname));
}

sub fill {
    my ($path, $byte, $mebibyte) = @_;
    return system(qw(qemu-io --format raw --cache none -c), "write -q -P $byte ${mebibyte}M 1M", $path) == 0;
}

# Compares the whole disk with one byte for each of its mebibytes.
sub holds {
    my ($path, $bytes, $what) = @_;
    my $copy = File::Temp->new;
    system(qw(qemu-img convert -f raw -O raw), $path, "$copy") == 0 or die "qemu-img cannot read $path";
    local $/;
    ok(readline($copy) eq join('', map { chr($_) x (1 << 20) } @$bytes), $what);
}

subtest 'snapshots' => sub {
    local %ProxmoxStandIn::guests = map { $_ => { node => 'alpha' } } 200, 201;
    my $own = on('alpha')->alloc_image('fast', $storage, 200, 'raw', undef, 2048);
    my @own = ($storage, 'fast', $own);
    my $longest = 'Z_' x 20;
    my $path = path_on('alpha', $own);
    for my $step ([1, 'a-b'], [2, 'A_b'], [3, $longest]) {
        fill($path, $step->[0], 0);
        $plugin->volume_snapshot(@own, $step->[1]);
    }
    fill($path, 4, 1);
    my $all = ['pve-a-b', 'pve-a-b.3', 'pve-' . 'z-' x 20 . '.ffffffffff'];
    is_deeply(snapshots_of($own), $all, 'their names stay apart');
    is(features($own, 'A_b'), 'clone copy');
    refused(sub { on('alpha')->volume_rollback_is_possible(@own, 'a_B') }, qr/pve-a-b\.6/);
    ok($plugin->volume_rollback_is_possible(@own, 'a-b'), 'newer snapshots are no obstacle');

    $plugin->volume_snapshot_rollback(@own, 'a-b');
    holds(path_on('alpha', $own), [1, 0], 'a disk that was left active is rolled back');
    $plugin->volume_resize(@own, 3 << 20, 0);
    fill(path_on('alpha', $own), 5, 2);
    refused(sub { on('gamma')->volume_snapshot_rollback(@own, 'A_b') }, qr/does not belong to this host/);
    $ProxmoxStandIn::guests{200}->{node} = 'gamma';
    $plugin->volume_snapshot_rollback(@own, 'A_b');
    holds(path_on('gamma', $own), [2, 0, 0], 'and forward, on another host; it keeps its size');
    is_deeply(snapshots_of($own), $all, 'a rollback neither adds nor removes snapshots');

    holds(path_on('gamma', $own, $longest), [3, 0], 'a full clone reads a snapshot');
    $plugin->deactivate_volume('fast', $storage, $own, $longest);
    is_deeply(volumes(), ["fast.$own"], 'its view goes when it is deactivated');
    holds(path_on('gamma', $own, 'a-b'), [1, 0], 'another snapshot');
    is_deeply(listed('fast', 200), ["fast:$own"], 'a view is hidden');
    ask_gamma("snapshot delete fast.$own\@pve-a-b --yes");
    $plugin->volume_snapshot(@own, 'a-b');
    holds(path_on('gamma', $own, 'a-b'), [2, 0, 0], 'a snapshot that has the name of an earlier one');

    refused(sub { $plugin->clone_image(@own, 201) }, qr/not a template's disk/);
    my $clone = $plugin->clone_image(@own, 201, $longest);
    $plugin->volume_snapshot_delete(@own, $_) for $longest, 'a-b', 'a-b';
    is_deeply(snapshots_of($own), ['pve-a-b.3'], 'deleted');
    is_deeply(volumes(), ["fast.$own", "fast.$clone"], 'with their views');
    path_on('gamma', $own, 'A_b');
    $plugin->free_image('fast', $storage, $own);
    holds(path_on('alpha', $clone), [3, 0], 'a linked clone outlives its snapshot and its origin');
    $plugin->free_image('fast', $storage, $clone);
    is_deeply(volumes(), [], 'nothing is left');
} if $half ne 'guests';

subtest 'a template' => sub {
    local %ProxmoxStandIn::guests = map { $_ => { node => 'alpha' } } 300 .. 303;
    my $own = on('alpha')->alloc_image('fast', $storage, 300, 'raw', undef, 1024);
    fill(path_on('alpha', $own), 7, 0);
    my $base = $plugin->create_base('fast', $storage, $own);
    my @base = ($storage, 'fast', $base);
    is_deeply(listed('fast', 300), ['fast:base-300-disk-0']);
    is(features($base), 'clone copy sparseinit');
    is($plugin->find_free_diskname('fast', $storage, 300), 'vm-300-disk-1', 'its number stays taken');

    # Proxmox VE lets the clones of a template begin together.
    my @children = map { fork() || POSIX::_exit(eval { path_on('alpha', $base) } ? 0 : warn($@)) } 1, 2;
    is(waitpid($_, 0) && $?, 0, 'activated at the same time') for @children;
    holds(path_on('gamma', $base), [7], 'a full clone reads it, on any host');
    ok(ask_gamma("volume show fast.$base")->{attachment}->{requested}->{isReadOnly}, 'it is read-only');

    my $first = on('alpha')->clone_image(@base, 301);
    fill(path_on('alpha', $first), 8, 0);
    $plugin->volume_resize(@base, 2 << 20, 0);
    $plugin->free_image('fast', $storage, $plugin->clone_image(@base, 303));
    my $second = $plugin->clone_image(@base, 302);
    $plugin->deactivate_volume('fast', $storage, $second);
    holds(path_on('alpha', $second), [7, 0], 'a linked clone has the size and the bytes of the template');
    $plugin->free_image('fast', $storage, $base);
    holds(path_on('alpha', $first), [8], 'and then its own');
    $plugin->free_image('fast', $storage, $_) for $first, $second;
    is_deeply(volumes(), [], 'nothing is left');
} if $half ne 'guests';

if ($half eq 'snapshots') {
    done_testing();
    exit;
}

subtest 'the storage' => sub {
    for my $versions ([10, 10], [15, 15], [16, 15]) {
        local $ProxmoxStandIn::api = $versions->[0];
        is($plugin->api(), $versions->[1], "API version under $versions->[0]");
    }
    refused(sub { $plugin->on_add_hook('Fast_1', $storage) }, qr/lowercase/);
    my ($total, $free, $used, $is_active) = on('alpha')->status('fast', $storage);
    ok($is_active && 0 < $free && $free < $total && $used == $total - $free, 'space');
    my ($single) = $plugin->status('fast', { 'qublk-replicas' => 1 });
    is(int($single / 3), $total, 'one replica gives three times the space');
    local $ENV{QUBLK_RUN_DIR} = "$run{alpha}/none";
    refused(sub { $plugin->activate_storage('fast', $storage) }, qr/\Aqublk: .*admin\.sock/);
};

subtest 'disks' => sub {
    on('alpha');
    is($plugin->alloc_image('fast', $storage, 100, 'raw', undef, 8192), $disk);
    is($plugin->alloc_image('fast', $storage, 100, 'raw', undef, 528), 'vm-100-disk-1');
    $plugin->alloc_image('fast', { 'qublk-replicas' => 1 }, 101, 'raw', 'vm-101-cloudinit', 4096);
    is(scalar(ask_gamma('volume show fast.vm-101-cloudinit')->{replicas}->@*), 1, 'replicas');
    refused(sub { $plugin->alloc_image('fast', $storage, 100, 'qcow2', undef, 1024) }, qr/raw, not qcow2/);
    refused(sub { $plugin->alloc_image('fast', $storage, 100, 'raw', 'vm-7-disk-0', 1024) }, qr/vm-100-/);
    refused(sub { $plugin->alloc_image('fast', $storage, 100, 'raw', $disk, 1024) }, qr/exists/);
    is_deeply(listed('fast', 100), ["fast:$disk", 'fast:vm-100-disk-1']);
    is_deeply(listed('fast', undef, ['fast:vm-101-cloudinit']), ['fast:vm-101-cloudinit']);
    is_deeply(listed('fas'), [], 'another storage sees none of them');

    $plugin->volume_resize($storage, 'fast', $disk, 16 << 20, 0);
    is_deeply([$plugin->volume_size_info($storage, 'fast', $disk)], [16 << 20, 'raw', 16 << 20, undef]);
    is(features($disk), 'snapshot template copy sparseinit rename');
    is($plugin->rename_volume($storage, 'fast', 'vm-100-disk-1', 102), 'fast:vm-102-disk-0');
    is_deeply(listed('fast', 102), ['fast:vm-102-disk-0'], 'a disk is given to another guest');
    $plugin->free_image('fast', $storage, $_) for qw(vm-102-disk-0 vm-101-cloudinit vm-101-cloudinit);
    is_deeply(listed('fast'), ["fast:$disk"]);
};

subtest 'a disk that is named after another guest' => sub {
    my $foreign = on('alpha')->alloc_image('fast', $storage, 9999, 'raw', undef, 1024);
    my $activate = sub { on($_[0])->activate_volume('fast', $storage, $foreign) };
    my $user = { node => 'alpha', tpmstate0 => "fast:$foreign,size=1M" };
    local %ProxmoxStandIn::guests = (
        7 => $user, 8 => { node => 'gamma', scsi0 => "fast:${foreign}0" }, 9999 => { node => 'gamma' });
    $activate->('alpha');
    refused(sub { $activate->('gamma') }, qr/does not belong to this host/);
    my $map = sub { on('alpha')->map_volume('fast', $storage, $foreign) };
    $frontend eq 'nbd' ? refused($map, qr/uses NBD.*qm disk move 7 tpmstate0/) : ok(-b $map->(), 'a TPM');

    $user->{lock} = 'migrate';
    {
        local $ProxmoxStandIn::guests{8}->{scsi30} = "file=fast:$foreign";
        refused(sub { $activate->('beta') }, qr/does not belong to this host/);
    }
    $activate->('beta');
    is(ask_gamma("volume show fast.$foreign")->{sharing}->{destination}->{node}, 'beta', 'it migrates');
    on('alpha')->deactivate_volume('fast', $storage, $foreign);
    $user->@{qw(node lock)} = ('gamma', undef);
    $activate->('gamma');
    is(ask_gamma("volume show fast.$foreign")->{attachment}->{node}, 'gamma', 'it follows its guest');
    $plugin->free_image('fast', $storage, $foreign);
};

my ($qemu, $ram);

subtest 'a guest starts' => sub {
    guest_on('gamma');
    activate('gamma');
    guest_on('alpha');
    activate('alpha') for 1 .. 2;
    held_by('alpha', 'a disk that another host has left active comes along');
    $qemu = start_qemu('alpha', 'as Proxmox VE 9 does');
    $qemu->('write -P 1 0 4k');

    my @resize = ($storage, 'fast', $disk, 24 << 20, 1);
    if ($frontend eq 'nbd') {
        refused(sub { $plugin->volume_resize(@resize) }, qr/shut the guest down/);
        like(encode_json($plugin->qemu_blockdev_options($storage, 'fast', $disk, '10.0', {})),
            qr/"reconnect-delay":600\b/, 'QEMU waits for a daemon that restarts');
    } else {
        $plugin->volume_resize(@resize);
        is(qx(blockdev --getsize64 $run{alpha}/devices/fast.$disk) + 0, 24 << 20, 'the device grows in use');
    }
};

subtest 'it gets a snapshot with its RAM' => sub {
    $ram = on('alpha')->alloc_image('fast', $storage, 100, 'raw', 'vm-100-state-' . 'Z_' x 20, 1024);
    is($ram, 'vm-100-state-0');
    fill(path_on('alpha', $ram), 9, 0);
    $plugin->volume_snapshot($storage, 'fast', $disk, 'Running');
    $plugin->deactivate_volume('fast', $storage, $ram);
    path_on('alpha', $disk, 'Running');
};

subtest 'other hosts cannot take its disk' => sub {
    refused(sub { activate('beta') }, qr/does not belong to this host/);
    refused(sub { on('beta')->free_image('fast', $storage, $disk) }, $in_use);
    guest_on('beta');
    refused(sub { activate('beta') }, $in_use);
    refused(sub { on('beta')->volume_snapshot_rollback($storage, 'fast', $disk, 'Running') }, $in_use);
    deactivate('beta');
    held_by('alpha', 'it stays');
    $qemu->('read -P 1 0 4k');
};

subtest 'a migration fails' => sub {
    guest_on('alpha', 'migrate');
    activate('beta');
    held_by('alpha beta', 'shared');
    start_qemu('beta')->();
    deactivate('beta');
    held_by('alpha', 'the source keeps it');
    $qemu->('write -P 2 0 4k');
};

subtest 'a migration succeeds' => sub {
    activate('beta');
    my $arriving = start_qemu('beta');
    $qemu->('write -P 3 0 4k');
    guest_on('beta', 'migrate');
    $arriving->('read -P 3 0 4k');
    $qemu->();
    deactivate('alpha');
    held_by('beta', 'the destination keeps it');
    ($qemu = $arriving)->('write -P 4 0 4k');
};

subtest 'its host dies in the next migration, and HA starts it on a third' => sub {
    activate('alpha');
    my $other = on('beta')->alloc_image('fast', $storage, 100, 'raw', undef, 1024);
    on('beta')->activate_volume('fast', $storage, $other);
    $qemu->();
    kill('KILL', $victim);
    my $limit = time() + 120;
    sleep(1) while time() < $limit && grep { $_->{name} eq 'beta' && $_->{isReachable} }
        ask_gamma('status')->{nodes}->@*;
    guest_on('beta');
    refused(sub { activate('gamma') }, qr/does not belong to this host/);
    guest_on('gamma');
    activate('gamma');
    held_by('gamma', 'the shared disk is recovered');
    on('gamma')->activate_volume('fast', $storage, $other);
    is(ask_gamma("volume show fast.$other")->{attachment}->{node}, 'gamma', 'one that beta had alone too');
    $qemu = start_qemu('gamma');
    $qemu->('read -P 4 0 4k');
    $qemu->();
    deactivate('gamma');
    held_by('', 'a guest that stops leaves its disk detached');
};

subtest 'a rollback while a node is down' => sub {
    my @snapshot = ($storage, 'fast', $disk, 'Running');
    ok(on('gamma')->volume_rollback_is_possible(@snapshot));
    $plugin->volume_snapshot_rollback(@snapshot);
    holds(path_on('gamma', $ram), [9], 'the RAM');
    activate('gamma');
    $qemu = start_qemu('gamma');
    $qemu->('read -P 1 0 4k');
    $qemu->();
    $plugin->volume_snapshot_delete(@snapshot);
    $plugin->free_image('fast', $storage, $ram);
    is_deeply(snapshots_of($disk), [], 'the snapshot is deleted');
    is_deeply(listed('fast'), ["fast:$disk", 'fast:vm-100-disk-1'], 'and so is the RAM');
};

subtest 'a restore while a node is down' => sub {
    refused(sub { on('gamma')->free_image('fast', $storage, $disk) }, qr/stays, because node beta/);
    is(ask_gamma("volume show fast.$disk")->{standing}, 'ready', 'the old disk is whole');
    $plugin->deactivate_volume('fast', $storage, 'vm-100-disk-1');
    qx(qublk volume delete fast.vm-100-disk-1 --yes 2>&1);
    is(ask_gamma('volume show fast.vm-100-disk-1')->{standing}, 'deleting', 'a deletion waits for beta');
    is($plugin->alloc_image('fast', { 'qublk-replicas' => 2 }, 100, 'raw', undef, 1024), 'vm-100-disk-2');
};

done_testing();
