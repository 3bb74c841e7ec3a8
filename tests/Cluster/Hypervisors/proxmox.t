# Calls the storage plugin as Proxmox VE does, against the running daemons alpha, beta and gamma.
# Usage: perl -T proxmox.t ublk|nbd RUN_OF_ALPHA RUN_OF_BETA RUN_OF_GAMMA PID_OF_BETA PART..., with qublk on
# the PATH. The parts are snapshots, streams, jobs, leftovers, options, and these:
#   reflinks    needs nodes on XFS
#   space       needs nodes with equal disks of their own, without reflinks, and a snapshot-room of 16M
#   containers  needs ublk, and mounts filesystems
#   frozen      stops beta for a while
#   guests      kills beta
use strict;
use warnings;

use File::Basename;
use File::Temp;
use IPC::Open2;
use JSON::PP;
use POSIX ();
use Test::More;

my ($directory, $frontend, $victim, %run, @parts);
($directory, $ENV{PATH}, $frontend, @run{qw(alpha beta gamma)}, $victim, @parts) =
    map { /(.*)/ } dirname(__FILE__), $ENV{PATH}, @ARGV;
my %runs = map { $_ => 1 } @parts;
delete @ENV{qw(IFS CDPATH ENV BASH_ENV)};
unshift @INC, $directory, "$directory/../../../deploy/proxmox";
require ProxmoxStandIn;
require ProxmoxTasks;
require QublkPlugin;
no warnings 'once';

$PVE::Storage::Custom::QublkPlugin::MARKS = File::Temp::tempdir(CLEANUP => 1) . '/qublk';

my $plugin = 'PVE::Storage::Custom::QublkPlugin';
my $storage = ProxmoxTasks->new('qublk-frontend' => $frontend);
my $disk = 'vm-100-disk-0';
my $in_use = $frontend eq 'nbd' ? qr/NBD clients use/ : qr/in use/;

sub on {
    ($ProxmoxStandIn::host, $ENV{QUBLK_RUN_DIR}) = ($_[0], $run{ $_[0] });
    return $plugin;
}

sub guest_on {
    my %disks = (scsi0 => "fast:$disk", ide2 => 'fast:vm-100-cloudinit', unused0 => 'fast:vm-100-pair');
    $ProxmoxStandIn::guests{100} = { node => $_[0], lock => $_[1], %disks };
}

sub activate { on($_[0])->activate_volume('fast', $storage, $disk); }
sub deactivate { on($_[0])->deactivate_volume('fast', $storage, $disk); }
sub listed { return [sort map { $_->{volid} } on('gamma')->list_images($_[0], $storage, @_[1, 2])->@*]; }
sub refused { like(eval { $_[0]->(); 'no error' } // $@, $_[1], "refused: $_[1]"); }

sub ask_gamma {
    local $ENV{QUBLK_RUN_DIR} = $run{gamma};
    return decode_json(scalar qx(qublk @_ --json));
}

sub eventually {
    my ($is_so, $what) = @_;
    my $limit = time() + 120;
    until ($is_so->()) {
        return fail($what) if time() > $limit;
        sleep(1);
    }
    pass($what);
}

# Does some work, in which "qublk volume rename" takes effect, but has another outcome.
sub after_renaming {
    my ($outcome, $work) = @_;
    my $run = \&PVE::Tools::run_command;
    no warnings 'redefine';
    local *PVE::Tools::run_command = sub {
        my $code = $run->(@_);
        return $_[0]->[2] eq 'rename' ? $outcome->() : $code;
    };
    $work->();
}

# Does some work, in which the volume is attached during the first "qublk volume VERB".
sub attached_during {
    my ($verb, $work) = @_;
    my $run = \&PVE::Tools::run_command;
    my $attempts = 0;
    no warnings 'redefine';
    local *PVE::Tools::run_command = sub {
        my (undef, undef, $own_verb, $name) = $_[0]->@*;
        return $run->(@_) if ($own_verb // '') ne $verb || $attempts++;
        ask_gamma("volume attach $name --nbd");
        my $code = $run->(@_);
        ask_gamma("volume detach $name");
        return $code;
    };
    $work->();
    is($attempts, 2, "a refused $verb is repeated");
}

sub post_to_alpha {
    my ($route, $body) = @_;
    open(my $answer, '-|', qw(curl --silent --fail --unix-socket), "$run{alpha}/admin.sock",
        '--json', encode_json($body), "http://localhost/v1/$route") or die "curl cannot start: $!";
    local $/;
    return decode_json(readline($answer));
}

sub storage_with {
    my (%options) = @_;
    return ProxmoxTasks->new(%$storage, map { ("qublk-$_" => $options{$_}) } keys %options);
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

sub stream_of { return pack('Q<', length($_[0])) . $_[0]; }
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
    my $clone = $storage->linked_clone($own, 201, $longest);
    $plugin->volume_snapshot_delete(@own, $_) for $longest, 'a-b', 'a-b';
    is_deeply(snapshots_of($own), ['pve-a-b.3'], 'deleted');
    is_deeply(volumes(), ["fast.$own", "fast.$clone"], 'with their views');
    path_on('gamma', $own, 'A_b');
    $plugin->free_image('fast', $storage, $own);
    holds(path_on('alpha', $clone), [3, 0], 'a linked clone outlives its snapshot and its origin');
    $plugin->free_image('fast', $storage, $clone);
    is_deeply(volumes(), [], 'nothing is left');
} if $runs{snapshots};

subtest 'a template' => sub {
    local %ProxmoxStandIn::guests = map { $_ => { node => 'alpha' } } 300 .. 303;
    my $own = on('alpha')->alloc_image('fast', $storage, 300, 'raw', undef, 1024);
    fill(path_on('alpha', $own), 7, 0);
    my $base = $storage->qm_template($own);
    my @base = ($storage, 'fast', $base);
    is_deeply(listed('fast', 300), ['fast:base-300-disk-0']);
    is(features($base), 'clone copy sparseinit');
    is($plugin->find_free_diskname('fast', $storage, 300), 'vm-300-disk-1', 'its number stays taken');

    # Proxmox VE lets the clones of a template begin together.
    my @children = map { fork() || POSIX::_exit(eval { path_on('alpha', $base) } ? 0 : warn($@)) } 1, 2;
    is(waitpid($_, 0) && $?, 0, 'activated at the same time') for @children;
    holds(path_on('gamma', $base), [7], 'a full clone reads it, on any host');
    ok(ask_gamma("volume show fast.$base")->{attachment}->{requested}->{isReadOnly}, 'it is read-only');

    on('alpha');
    my $first = $storage->linked_clone($base, 301);
    fill(path_on('alpha', $first), 8, 0);
    $plugin->volume_resize(@base, 2 << 20, 0);
    $plugin->free_image('fast', $storage, $plugin->clone_image(@base, 303));
    # The cluster may still be copying to a new clone.
    my $template = $storage->qm_template($plugin->clone_image(@base, 303));
    my $given = $plugin->rename_volume($storage, 'fast', $plugin->clone_image(@base, 302), 303);
    holds(path_on('alpha', $_), [7, 0], "a new clone becomes $_") for $template, $given =~ s/fast://r;
    $storage->destroy(303, $template);
    my $second = $storage->linked_clone($base, 302);
    $plugin->deactivate_volume('fast', $storage, $second);
    $storage->destroy(300, $base);
    holds(path_on('alpha', $second), [7, 0], 'a linked clone has the size and the bytes of the template');
    holds(path_on('alpha', $first), [8], 'and then its own');
    $plugin->free_image('fast', $storage, $_) for $first, $second;
    is_deeply(volumes(), [], 'nothing is left');
} if $runs{snapshots};

subtest 'snapshots and clones share blocks' => sub {
    on('alpha');
    for my $kind ($storage, storage_with('block-size' => 4096, checksums => 1)) {
        my $own = $kind->allocate(400, 2048);
        fill($kind->activate($own), 1, 0);
        $plugin->volume_snapshot($kind, 'fast', $own, 'one');
        is(ask_gamma("snapshot show fast.$own\@pve-one")->{method}, 'reflink');
        my $path = $kind->activate($kind->linked_clone($own, 401, 'one'));
        is(system(qw(qemu-io -f raw -t none -c), 'write -q -P 2 512 512', $path), 0, 'a sector is written');
        ok($kind->send_disk('vm-401-disk-0') eq
            stream_of("\1" x 512 . "\2" x 512 . "\1" x ((1 << 20) - 1024) . "\0" x (1 << 20)),
            'to the clone');
        holds($kind->activate($own), [1, 0], 'and not to its origin');
        $kind->destroy($_) for 400, 401;
    }
} if $runs{reflinks};

subtest 'import and export' => sub {
    on('alpha');
    my $bytes = pack('N*', 1 .. 300_000) . "\0" x (2 << 20) . 'end';
    my $whole = stream_of($bytes . "\0" x (-length($bytes) % 512));
    my $own = 'vm-500-disk-0';
    is($storage->receive_disk($own, stream_of($bytes)), "fast:$own");
    ok(!ask_gamma("volume show fast.$own")->{attachment}, 'any host may use it');
    $plugin->volume_snapshot($storage, 'fast', $own, 'one');

    my $other = stream_of("\3" x (1 << 20));
    refused(sub { $storage->receive_disk($own, $other) }, qr/exists/);
    refused(sub { $storage->receive_disk($own, $_, 1) }, qr/ends too early/) for '', substr($whole, 0, -1);
    refused(sub { $storage->receive_disk($own, "$other+", 1) }, qr/longer than its header/);
    refused(sub { $storage->receive_disk('debian.iso', $other, 1) }, qr/is not vm-VMID-NAME/);
    refused(sub { $plugin->volume_import($storage, 'fast', undef, $own, 'zfs') }, qr/raw\+size, not zfs/);
    is_deeply([$plugin->volume_export_formats($storage, 'fast', $own, undef, @$_)], [])
        for ['one'], [undef, 1];

    ok($storage->send_disk($own) eq $whole, 'the export has its bytes, in whole sectors');
    fill($storage->activate($own), 9, 0);
    ok($storage->send_disk($own, 'one') eq $whole, 'and so has that of its snapshot');
    is_deeply(volumes(), ["fast.$own"], 'neither a failed import nor a view is left');
    is($storage->receive_disk($own, $other, 1), 'fast:vm-500-disk-1', 'a name that is taken');
    is($storage->receive_disk('base-500-Old_One', $other, 1), 'fast:base-500-disk-2', 'or does not fit');
    holds($storage->activate($storage->linked_clone('base-500-disk-2', 500)), [3], 'an imported template');
    $storage->destroy(500);
} if $runs{streams};

subtest 'a disk is attached for a job' => sub {
    my $own = on('alpha')->alloc_image('fast', $storage, 600, 'raw', undef, 1024);
    attached_during('rename', sub { $plugin->rename_volume($storage, 'fast', $own, 601) });
    attached_during('delete', sub { $plugin->free_image('fast', $storage, 'vm-601-disk-0') });
    is_deeply(volumes(), [], 'it is deleted');

    # A filling keeps its attachment for as long as the test needs it.
    my $volume = post_to_alpha('volumes', { name => "fast.$own", sizeBytes => 1 << 20, filling => 'an image' });
    post_to_alpha("volumes/fast.$own/fills", { id => $volume->{id} });
    is(ask_gamma("volume show fast.$own")->{attachment}->{node}, 'alpha');

    # The plugin leaves the decision to the daemon, and does not take the attachment for a guest's.
    refused(sub { on('gamma')->activate_volume('fast', $storage, $own) }, qr/not yet filled/);
    ask_gamma("volume delete fast.$own --yes");
} if $runs{jobs};

subtest 'a disk that cannot be deleted is not left to the next guest' => sub {
    local %ProxmoxStandIn::guests;
    local $SIG{__WARN__} = sub { note($_[0]) };
    my $own = 'vm-900-cloudinit';
    my %obstacles = (
        'is protected' => sub { ask_gamma("volume protect fast.$own") },
        'has the snapshot mine' => sub { ask_gamma("snapshot create fast.$own --name mine") },
        'admin.sock' => sub { $ENV{QUBLK_RUN_DIR} = "$run{alpha}/none" },
    );
    on('alpha');
    for my $reason (sort keys %obstacles) {
        $ProxmoxStandIn::guests{900} = { node => 'alpha', unused0 => "fast:$own" };
        fill($storage->qm_cloudinit(900), 5, 0);
        $obstacles{$reason}->();
        refused(sub { $storage->free($own) }, qr/\Q$reason/);
        on('alpha')->status('fast', $storage);
        is_deeply(listed('fast', 900), ["fast:$own"], 'a guest that goes on keeps it');

        $ProxmoxStandIn::guests{900} = { node => 'alpha' };
        is_deeply(listed('fast', 900), [], 'the next one does not see it');
        refused(sub { path_on('alpha', $own) }, qr/belongs to no guest/);
        holds($storage->qm_cloudinit(900), [0, 0, 0, 0], 'and gets a new disk of that name');
        my ($kept) = map { /\A(fast\.kept-900-\w+)\z/ } volumes()->@* or return fail('the old one is kept');
        ask_gamma("volume attach $kept --nbd");
        holds("nbd+unix:///$kept?socket=$run{gamma}/volumes/$kept.nbd", [5, 0, 0, 0], 'the old data stays');
        ask_gamma("volume $_") for "detach $kept", "unprotect $kept", "delete $kept --yes";
    }

    ask_gamma("volume protect fast.$own");
    refused(sub { $storage->free($own) }, qr/is protected.*fast\.kept-900-ID/s);
    $plugin->status('fast', $storage);
    my ($kept) = map { /\A(fast\.kept-900-\w+)\z/ } volumes()->@*;
    ok($kept, 'it is set aside even if no disk is allocated');
    ask_gamma("volume $_") for "unprotect $kept", "delete $kept --yes";
} if $runs{leftovers};

subtest 'options' => sub {
    on('alpha');
    my $rich = storage_with(
        ack => 'durable', checksums => 1, 'block-size' => 4096, local => 'follow', scrub => 'weekly',
        'limit-iops' => 5000, 'limit-bandwidth' => 100, 'limit-burst' => 30);
    is_deeply([grep { !$plugin->options()->{$_} } keys %$rich], ['type'], 'all are declared');
    my $base = $rich->qm_template($rich->allocate(600, 1024));
    $rich->receive_disk('vm-600-imported', stream_of("\1" x 4096));
    for my $made ($base, $rich->linked_clone($base, 600), 'vm-600-imported') {
        $rich->activate($made);
        my $volume = ask_gamma("volume show fast.$made");
        is("@$volume{qw(acknowledges hasChecksums blockBytes local scrubSeconds)}",
            'durable 1 4096 follow 604800');
        is_deeply([@$volume{qw(limitIops limitBytesPerSecond limitBurstSeconds)}], [5000, 100 << 20, 30]);
    }
    is($plugin->volume_size_info($rich, 'fast', $rich->allocate(600, 1025)), 1025 << 10, 'an odd size stays');
    $plugin->volume_resize($rich, 'fast', 'vm-600-imported', 5 << 10, 0);
    is($plugin->volume_size_info($rich, 'fast', 'vm-600-imported'), 8 << 10, 'a disk grows by whole blocks');
    storage_with('limit-burst' => 30)->allocate(600, 1024);
    $rich->destroy(600);

    my ($nbd, %content) = (storage_with(frontend => 'nbd'), content => { rootdir => 1 });
    refused(sub { $plugin->on_add_hook('fast', { %$nbd, %content }) }, qr/containers need a device/);
    refused(sub { $plugin->on_update_hook_full('fast', $nbd, \%content) }, qr/containers need a device/);
} if $runs{options};

subtest 'the size of other clusters' => sub {
    my $space = sub { (totalBytes => $_[0], freeBytes => $_[0] - 10, promisedBytes => 20) };
    my $status = sub {
        my ($options, $overcommit, @nodes) = @_;
        $_->{standing} //= 'active' for @nodes;
        my $answer = encode_json({ node => 'alpha', overcommit => $overcommit, nodes => \@nodes });
        no warnings 'redefine';
        local *PVE::Tools::run_command = sub { my (undef, %with) = @_; $with{outfunc}->($answer); 0 };
        return join(' ', ($plugin->status('fast', storage_with(%$options)))[0 .. 2]);
    };
    my @two = map { +{ $space->(100) } } 1, 2;
    is($status->({}, 1, @two, { $space->(40), isWitness => 1 }), '100 70 10', 'a witness');
    is($status->({}, 1, @two, { totalBytes => 0 }), '100 70 10', 'a silent node');
    is($status->({}, 1, @two, { $space->(900) }), '100 70 10', 'a large node');
    is($status->({ replicas => 2 }, 1, @two, { $space->(900) }), '200 140 20', 'with two replicas');
    is($status->({}, 2, @two), '100 90 10', 'overcommitment');
    my $mixed = { disks => [{ $space->(100) }, { $space->(50), class => 'nvme', keptFreeBytes => 5 }] };
    is($status->({ class => 'nvme' }, 1, ($mixed) x 3, @two), '50 15 10', 'a class');
    is($status->({ class => 'tape' }, 1, $mixed), '0 0 0', 'a class without disks');
} if $runs{options};

subtest 'space' => sub {
    my (undef, $available, $used) = on('alpha')->status('fast', $storage);
    my $own = 'vm-700-disk-0';
    $storage->receive_disk($own, stream_of("\7" x (24 << 20) . "\0" x (40 << 20)));
    eventually(sub { ($plugin->volume_size_info($storage, 'fast', $own))[2] >> 20 == 24 }, 'a thin import');
    is($plugin->list_images('fast', $storage, 700)->[0]->{used} >> 20, 24, 'also in the list');
    eventually(sub {
        my @after = $plugin->status('fast', $storage);
        return $available - $after[1] >= 60 << 20 && 20 << 20 < $after[2] - $used < 60 << 20;
    }, 'its size is no longer available, but only its data is used');

    my $base = $storage->qm_template($own);
    local $SIG{__WARN__} = sub { like($_[0], qr/only full clones/) };
    refused(sub { $storage->linked_clone($base, 701) }, qr/only full clones.*snapshot-room/s);
    my $clone = $storage->qm_full_clone($base, 701);
    holds($storage->activate($clone), [(7) x 24, (0) x 40], 'a template without space for a snapshot');
    $storage->destroy($_) for 700, 701;
} if $runs{space};

subtest 'a container' => sub {
    local %ProxmoxStandIn::guests = map { $_ => { node => 'alpha', type => 'lxc' } } 800, 801;
    my ($root, $backup) = map { File::Temp::tempdir() } 1, 2;
    my $write = sub { ProxmoxTasks::run("echo $_[0] >$root/file") };
    on('alpha');
    my $own = $storage->pct_create(800, 16 << 10);
    $ProxmoxStandIn::guests{800}->{rootfs} = "fast:$own,size=16M";
    $storage->pct_mount($own, $root);
    $write->('first');
    $storage->pct_snapshot($own, $root, $_) for qw(one vzdump);
    $write->('second');
    $storage->pct_mount($own, $backup, 'vzdump');
    is(qx(cat $backup/file), "first\n", 'a backup reads the snapshot');
    $storage->pct_end_backup($own, $backup);
    is_deeply(volumes(), ["fast.$own"], 'and leaves no view');

    my $grow = sub { $storage->pct_grow($own, 16 << 20, 'running') };
    my ($major, $minor) = (POSIX::uname())[2] =~ /(\d+)\.(\d+)/;
    if ($major * 100 + $minor >= 616) {
        $grow->();
    } else {
        refused($grow, qr/shut the container down, then resize the disk by \+1M/);
    }

    $ProxmoxStandIn::guests{800}->{lock} = 'migrate';
    refused(sub { path_on('beta', $own) }, qr/does not belong to this host/);
    refused(sub { $storage->free($own) }, qr/in use|mounted/);
    on('alpha');
    $storage->pct_stop($own, $root);
    $ProxmoxStandIn::guests{800}->@{qw(node lock)} = ('beta', undef);
    on('beta');
    $storage->pct_grow($own, 1 << 20);
    $storage->pct_mount($own, $root);
    is(qx(cat $root/file), "second\n", 'it has migrated');
    cmp_ok((qx(df -m --output=size $root))[1], '>', 24, 'its filesystem has grown');
    $storage->pct_stop($own, $root);

    $plugin->volume_snapshot_rollback($storage, 'fast', $own, 'one');
    $plugin->volume_snapshot_delete($storage, 'fast', $own, 'one');
    my $base = $storage->pct_template($own);
    $storage->receive_disk('vm-801-imported', $storage->send_disk($base));
    for my $made ($base, $storage->linked_clone($base, 801), 'vm-801-imported') {
        $storage->pct_mount($made, $root);
        is(qx(cat $root/file), "first\n", "$made has what it was rolled back to");
        $storage->pct_stop($made, $root);
    }
    $storage->destroy($_) for 800, 801;
    is_deeply(volumes(), [], 'nothing is left');
    rmdir($_) for $root, $backup;
} if $runs{containers};

subtest 'a frozen daemon' => sub {
    local $ProxmoxStandIn::keeps_time = 1;
    kill('STOP', $victim);
    refused(sub { on('beta')->volume_size_info($storage, 'fast', $disk, 1) }, qr/not ended within 1 s/);
    refused(sub { $plugin->status('fast', $storage) }, qr/not ended within 10 s/);
    kill('CONT', $victim);
} if $runs{frozen};

if (!$runs{guests}) {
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
    ok($is_active && 0 < $free && $free < $total && $used <= $total - $free, 'space');
    my ($single) = $plugin->status('fast', { 'qublk-replicas' => 1 });
    is(int($single / 3), $total, 'one replica gives three times the space');
    local $ENV{QUBLK_RUN_DIR} = "$run{alpha}/none";
    refused(sub { $plugin->status('fast', $storage) }, qr/\Aqublk: .*admin\.sock/);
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
    is_deeply([($plugin->volume_size_info($storage, 'fast', $disk))[0, 1]], [16 << 20, 'raw']);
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
    {
        local $ProxmoxStandIn::guests{8}->{mp255} = "fast:$foreign,mp=/srv";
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

my ($qemu, $ram, $total);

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
    $ProxmoxStandIn::guests{100}->{scsi0} = "fast:$disk,cache=unsafe,size=24M";
    refused(sub { on('beta')->activate_volume('fast', storage_with(frontend => 'ublk'), $disk) },
        qr/would lose writes/);
    held_by('alpha', 'it is not shared with a cache that ignores flushes');
    $ProxmoxStandIn::guests{100}->{scsi0} = "fast:$disk,cache=writeback,size=24M";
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
    fill($storage->qm_cloudinit(100), 5, 0);
    ask_gamma('volume create fast.vm-100-pair --size 1M --node beta --node gamma');
    $storage->activate($storage->allocate(100, 1024, 'vm-100-shared'));
    ask_gamma('volume share fast.vm-100-shared alpha');
    $storage->allocate(100, 1024, "vm-100-$_") for qw(stopped late);
    ($total) = $plugin->status('fast', $storage);
    $qemu->();
    kill('KILL', $victim);
    eventually(sub { grep { $_->{name} eq 'beta' && !$_->{isReachable} } ask_gamma('status')->{nodes}->@* },
        'beta is silent');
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
    is_deeply(listed('fast', undef, ["fast:$ram"]), [], 'and so is the RAM');
};

subtest 'the guest is destroyed while a node is down' => sub {
    eventually(sub { (on('gamma')->status('fast', $storage))[0] == $total }, 'the storage keeps its size');
    guest_on('beta');
    refused(sub { $storage->free('vm-100-cloudinit') }, qr/beta/);
    guest_on('gamma', 'create');
    refused(sub { $storage->free('vm-100-pair') }, qr/stays, because too few of its nodes answer/);
    $storage->free('vm-100-disk-1');
    is($storage->allocate(100, 1024), 'vm-100-disk-1', 'a restore replaces a disk that it can create again');

    guest_on('gamma');
    my $left_aside = sub {
        return grep { $_->{name} =~ /deleted/ && $_->{standing} ne 'deleting' } ask_gamma('volume list')->@*;
    };
    after_renaming(sub { -1 }, sub { $storage->free('vm-100-stopped') });
    is($left_aside->(), 0, 'a signal at the new name does not keep the disk');
    after_renaming(sub { die "got timeout\n" },
        sub { refused(sub { $storage->free('vm-100-late') }, qr/has not ended/) });
    $storage->free('vm-100-shared');
    is($left_aside->(), 0, 'the next deletion completes one that has run out of time');

    ask_gamma("volume protect fast.$disk");
    refused(sub { $storage->free($disk) }, qr/is protected/);
    ask_gamma("volume unprotect fast.$disk");
    $storage->destroy(100, $disk, 'vm-100-cloudinit');
    is_deeply([grep { $_->{standing} ne 'deleting' } ask_gamma('volume list')->@*], [], 'no disk is left');
    guest_on('gamma');
    refused(sub { activate('gamma') }, qr/there is no volume/);
    holds($storage->qm_cloudinit(100), [0, 0, 0, 0], 'the next guest with that VMID gets a new disk');
};

done_testing();
