# A Puppet class for a cluster of three nodes. See docs/operating/provisioning.md.
class warren (
  Sensitive[String] $cookie,
  Array[String] $hosts = ['web1', 'web2', 'web3'],
) {
  $nodes = $hosts.map |$i, $host| { "cluster_formation.classic_config.nodes.${$i + 1} = rabbit@${host}\n" }

  group { 'warren': system => true }
  -> user { 'warren': system => true, gid => 'warren', home => '/var/lib/warren', shell => '/usr/sbin/nologin' }
  -> file { '/var/lib/warren': ensure => directory, owner => 'warren', group => 'warren', mode => '0750' }
  -> file { '/var/lib/warren/.erlang.cookie':
    owner   => 'warren',
    group   => 'warren',
    mode    => '0600',
    content => $cookie,
  }

  file { ['/etc/warren', '/etc/warren/conf.d']: ensure => directory }
  file { '/etc/warren/conf.d/cluster.conf': content => $nodes.join }

  package { 'nodejs': }
  -> package { 'warren':
    provider => dpkg,
    source   => '/srv/warren.deb',
    require  => File['/var/lib/warren/.erlang.cookie', '/etc/warren/conf.d/cluster.conf'],
  }
  -> service { 'warren':
    ensure    => running,
    enable    => true,
    subscribe => File['/var/lib/warren/.erlang.cookie', '/etc/warren/conf.d/cluster.conf'],
  }
}
