# Calls the storage plugin as Proxmox VE does, against the running daemons alpha, beta and gamma. Kills beta.
# Usage: perl -T proxmox.t ublk|nbd RUN_OF_ALPHA RUN_OF_BETA RUN_OF_GAMMA PID_OF_BETA, with qublk on the PATH.
use strict;
use warnings;

use File::Basename;
use IPC::Open2;
use JSON::PP;
use Test::More;

my ($directory, $frontend, $victim, %run);
($directory, $ENV{PATH}, $frontend, @run{qw(alpha beta gamma)}, $victim) =
    map { /(.*)/ } dirname(__FILE__), $ENV{PATH}, @ARGV;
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
    is_deeply([grep { $plugin->volume_has_feature($storage, $_, 'fast', $disk) }
        qw(snapshot clone template copy sparseinit rename)], [qw(copy sparseinit rename)]);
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

my $qemu;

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

subtest 'other hosts cannot take its disk' => sub {
    refused(sub { activate('beta') }, qr/does not belong to this host/);
    refused(sub { on('beta')->free_image('fast', $storage, $disk) }, $in_use);
    guest_on('beta');
    refused(sub { activate('beta') }, $in_use);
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

subtest 'a restore while a node is down' => sub {
    refused(sub { on('gamma')->free_image('fast', $storage, $disk) }, qr/stays, because node beta/);
    is(ask_gamma("volume show fast.$disk")->{standing}, 'ready', 'the old disk is whole');
    $plugin->deactivate_volume('fast', $storage, 'vm-100-disk-1');
    qx(qublk volume delete fast.vm-100-disk-1 --yes 2>&1);
    is(ask_gamma('volume show fast.vm-100-disk-1')->{standing}, 'deleting', 'a deletion waits for beta');
    is($plugin->alloc_image('fast', { 'qublk-replicas' => 2 }, 100, 'raw', undef, 1024), 'vm-100-disk-2');
};

done_testing();
