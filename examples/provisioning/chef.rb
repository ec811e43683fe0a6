# A Chef recipe for a cluster of three nodes. See docs/operating/provisioning.md.
hosts = %w(web1 web2 web3)

group 'warren' do
  system true
end

user 'warren' do
  system true
  gid 'warren'
  home '/var/lib/warren'
  shell '/usr/sbin/nologin'
end

directory '/var/lib/warren' do
  owner 'warren'
  group 'warren'
  mode '0750'
end

file '/var/lib/warren/.erlang.cookie' do
  content data_bag_item('secrets', 'warren')['cookie']
  owner 'warren'
  group 'warren'
  mode '0600'
  sensitive true
  notifies :restart, 'service[warren]'
end

directory '/etc/warren/conf.d' do
  recursive true
end

file '/etc/warren/conf.d/cluster.conf' do
  content hosts.each_with_index.map { |host, i| "cluster_formation.classic_config.nodes.#{i + 1} = rabbit@#{host}\n" }.join
  notifies :restart, 'service[warren]'
end

package 'nodejs'

dpkg_package 'warren' do
  source '/srv/warren.deb'
end

service 'warren' do
  action [:enable, :start]
end
