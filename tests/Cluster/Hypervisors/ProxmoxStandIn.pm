package ProxmoxStandIn;

# The little of Proxmox VE that the storage plugin calls. A test says which host it is, and where guests are.

use strict;
use warnings;

use File::Temp;
use IO::Select;
use IPC::Open3;

our $host;
our %guests; # VMID => { node => HOST, type => 'lxc', lock => LOCK, scsi0 => DRIVE ... }
our $api = 15;
our $keeps_time; # Time limits apply only where a test expects them to pass, so that none requires a speed.
our $is_locked;

$INC{"PVE/$_.pm"} = __FILE__ for qw(Cluster INotify Tools Storage/Plugin);

sub PVE::Storage::APIVER { return $api; }
sub PVE::INotify::nodename { return $host; }
sub PVE::Cluster::cfs_update { return; }
sub PVE::Cluster::get_vmlist { return { ids => \%guests }; }

sub PVE::Cluster::get_guest_config_property {
    my ($property, $vmid) = @_;
    my $value = ($guests{$vmid} // {})->{$property};
    return defined($value) ? { $vmid => { $property => $value } } : {};
}

sub PVE::Cluster::get_guest_config_properties {
    my ($properties) = @_;
    die "too many properties\n" if @$properties > 255;
    my %found;
    for my $vmid (keys %guests) {
        $found{$vmid}->{$_} = $guests{$vmid}->{$_} for grep { defined($guests{$vmid}->{$_}) } @$properties;
    }
    return \%found;
}

sub PVE::Tools::run_command {
    my ($command, %options) = @_;
    die "@$command has no time limit\n" if !$options{timeout};
    my $errors = File::Temp->new;
    my $pid = open3(my $input, my $output, '>&' . fileno($errors), @$command);
    close($input);
    if ($keeps_time && !IO::Select->new($output)->can_read($options{timeout})) {
        kill('KILL', $pid);
        waitpid($pid, 0);
        die "command '@$command' failed: got timeout\n";
    }
    $options{outfunc}->(s/\n\z//r) for <$output>;
    waitpid($pid, 0);
    my $code = $? >> 8;
    seek($errors, 0, 0);
    $options{errfunc}->(s/\n\z//r) for <$errors>;
    die "@$command: exit code $code\n" if $code && !$options{noerr};
    return $code;
}

sub PVE::Storage::Plugin::cluster_lock_storage {
    my ($class, $storeid, $is_shared, $seconds, $work) = @_;
    die "the lock of storage $storeid is taken twice\n" if $is_locked;
    local $is_locked = 1;
    return $work->();
}

1;
