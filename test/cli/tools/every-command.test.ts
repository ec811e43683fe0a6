/** Calls every command of the tools of RabbitMQ 3.13 to 4.3 against one real node. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { LinkFault } from '../../../node/cli/admin-link.ts';
import { unavailableCommands } from '../../../node/cli/unavailable.ts';
import { startNode } from '../../../node/index.ts';
import { commandsDoc } from '../../../node/wiring/commands-doc.ts';
import { startApiNode } from '../../plugins/management/support/api.ts';
import { repositoryRoot } from '../../support/repository-root.ts';
import { isBuilt } from '../../support/stomp/presence.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { startControlledNode } from '../support/real-node.ts';
import { run } from '../support/run-line.ts';

const loginCheck = (user: string, password: string): string =>
  `rabbit_access_control:check_user_pass_login(list_to_binary("${user}"),list_to_binary("${password}")).`;

/** The lines run in this order, with -q. `c` is a classic queue, `s` a stream, and `q` a quorum queue with two messages. */
const SCRIPT: readonly (readonly [line: string, output?: RegExp, exitCode?: number])[] = [
  ['await_startup --timeout 300'],
  ['wait --timeout 60 --pid 1'],
  ['wait /var/lib/rabbitmq/rabbit.pid'],
  ['help --list-commands', /drain/],
  ['version', /^3\.13/],
  ['server_version', /^3\.13/],
  ['start', /type: warren/, 64],
  ['autocomplete set_vh', /^set_vhost_limits\nset_vhost_tags\n$/],
  ['ping'],
  ['status --unit MB', /used: [\d.]+ mb/],
  ['status --unit miles', /expected one of gb/, 64],
  ['cluster_status'],
  ['environment'],
  ['report'],
  ['is_running', /is fully booted and running/],
  ['is_booting --formatter json', /"result":false/],
  ['check_running'],
  ['check_alarms'],
  ['check_local_alarms'],
  ['alarms --formatter json', /"alarms":\[\]/],
  ['listeners', /protocol: amqp,/],
  ['check_port_listener PORT'],
  ['check_protocol_listener amqp'],
  ['check_port_connectivity --address 127.0.0.1'],
  ['check_virtual_hosts'],
  ['check_certificate_expiration'],
  ['certificates'],
  ['cipher_suites'],
  ['tls_versions'],
  ['node_health_check'],
  ['memory_breakdown --unit bytes', /code: \d+ bytes \([\d.]+%\)/],
  ['metadata_store_status', /leader\tvoter/],
  ['check_if_metadata_store_is_initialized', /has completed its initialization/],
  ['check_if_metadata_store_is_initialized_with_data --formatter json', /^\{"result":"ok"\}/],
  ['has_reached_target_cluster_size', /has been reached/],
  ['list_trust_store_certificates', /has no trust store/, 69],
  ['refresh_trust_store', /has no trust store/, 69],
  ['clear_auth_backend_cache'],
  ['discover_peers', /No peers/],
  ['command_line_arguments', /node/],
  ['os_env', /WARREN_TEST_PASSWORD=\*\*\*/],
  ['list_network_interfaces', /addr: 127\.0\.0\.1/],
  ['resolver_info --offline', /Lookup order/],
  ['resolve_hostname localhost -a ipv4', /127\.0\.0\.1/],
  ['consume_event_stream -d 0'],
  ['log_tail'],
  ['log_tail_stream -d 1'],
  ['log_location'],
  ['set_log_level info'],
  ['rotate_logs'],
  ['force_gc'],
  ['reset_stats_db --all'],
  ['set_vm_memory_high_watermark 0.6'],
  ['set_vm_memory_high_watermark 2', /expected/, 65],
  ['set_disk_free_limit mem_relative 0.001'],
  ['set_disk_free_limit relative 1', /expected mem_relative/, 64],
  ['deactivate_free_disk_space_monitoring'],
  ['activate_free_disk_space_monitoring'],
  ['set_cluster_name shop'],
  ['enable_feature_flag all'],
  ['enable_feature_flag -e all'],
  ['list_feature_flags', /^maintenance_mode_status\tenabled$/m],
  ['enable_feature_flag quorum_queue'],
  ['enable_feature_flag stream_queue'],
  ['enable_feature_flag khepri_db', /not supported/, 64],
  ['list_deprecated_features'],
  ['check_if_any_deprecated_features_are_used'],
  ['add_vhost v -d text'],
  ['update_vhost_metadata v -d other'],
  ['set_vhost_tags v a b'],
  ['list_vhosts name description tags', /v\tother\t\[a, b\]/],
  ['enable_vhost_deletion_protection v'],
  ['delete_vhost v', /protected from deletion/, 65],
  ['update_vhost_metadata v --protected-from-deletion=false'],
  ['list_vhosts name protected_from_deletion', /v\tfalse/],
  ['update_vhost_metadata v --protected-from-deletion'],
  ['list_vhosts name protected_from_deletion', /v\ttrue/],
  ['update_vhost_metadata v --protected-from-deletion maybe', /expected one of true, false/, 64],
  ['disable_vhost_deletion_protection v'],
  ['enable_vhost_deletion_protection none', /does not exist/, 65],
  ['restart_vhost -p v'],
  ['restart_vhost -p none', /does not exist/, 65],
  ['reconcile_vhosts'],
  ['trace_on -p v'],
  ['trace_off -p v'],
  ['add_user lena summer'],
  ['change_password lena winter'],
  ['authenticate_user lena winter', /^Success/],
  ['authenticate_user lena summer', /^Error:\nError: failed to authenticate user "lena"\n.+\n$/, 65],
  [`eval ${loginCheck('lena', 'w\\151nter')}`, /^\{ok,\{user,<<"lena">>\}\}\n$/],
  [`eval ${loginCheck('lena', 'sum\\"mer')}`, /^\{refused,<<"lena">>,".+",\[\]\}\n$/],
  ['eval rabbit_nodes:reached_target_cluster_size().', /^true\n$/],
  ['eval erlang:halt().', /^Error: this expression is not available\. Warren runs no Erlang code/, 69],
  ['hash_password x'],
  ['clear_password lena'],
  ['set_user_tags lena monitoring'],
  ['list_users'],
  ['set_permissions lena a b c'],
  ['set_permissions_globally lena x y z'],
  ['list_user_permissions lena', /\/\tx\ty\tz\nv\tx\ty\tz/],
  ['list_permissions'],
  ['clear_permissions lena'],
  ['set_topic_permissions lena amq.topic a b'],
  ['list_topic_permissions'],
  ['list_user_topic_permissions lena'],
  ['clear_topic_permissions lena'],
  ['set_user_limits lena {"max-channels":1}'],
  ['list_user_limits --user lena'],
  ['clear_user_limits lena all'],
  ['add_signing_key k --json={"kty":"oct","k":"dG9rZW5rZXk"}'],
  ['add_uaa_key k --json={kty}', /JSON Web Key/, 65],
  ['enable_auth_attempt_source_tracking'],
  ['list_node_auth_attempt_stats'],
  ['disable_auth_attempt_source_tracking'],
  ['reset_node_auth_attempt_metrics'],
  ['set_vhost_limits -p v {"max-queues":1}'],
  ['list_vhost_limits -p v'],
  ['clear_vhost_limits -p v'],
  ['set_parameter vhost-limits limits {"max-queues":9}'],
  ['list_parameters'],
  ['clear_parameter vhost-limits limits'],
  ['set_global_parameter g 1'],
  ['list_global_parameters'],
  ['clear_global_parameter g'],
  ['set_policy only ^c {"ha-mode":"all"}'],
  ['set_policy mixed . {"ha-mode":"all","max-length":5} --priority 2 --apply-to queues'],
  ['set_operator_policy -p v op . {"ha-mode":"all","max-length":7}'],
  ['list_policies_that_match c', /\tmixed\t.*\n\/\tonly\t/],
  ['list_policies_that_match --object-type exchange amq.topic', /^$/],
  ['list_policies_that_match none', /no queue/, 69],
  ['list_policies_with_classic_queue_mirroring', /only/],
  ['list_operator_policies_with_classic_queue_mirroring', /v\top/],
  ['check_if_cluster_has_classic_queue_mirroring_policy', /Policy op enables/, 69],
  ['check_if_any_deprecated_features_are_used', /classic_queue_mirroring/, 69],
  ['sync_queue c'],
  ['cancel_sync_queue c'],
  ['remove_classic_queue_mirroring_from_policies'],
  ['check_if_cluster_has_classic_queue_mirroring_policy'],
  ['list_policies -s', /^\/\tmixed\t\.\tqueues\t\{"max-length":5\}\t2\n$/],
  ['list_operator_policies -p v', /\{"max-length":7\}/],
  ['clear_policy mixed'],
  ['clear_operator_policy -p v op'],
  ['list_queues'],
  ['list_unresponsive_queues --local name type recoverable_slaves', /^$/],
  ['list_exchanges'],
  ['list_bindings'],
  ['list_consumers'],
  ['list_channels'],
  ['list_connections'],
  ['list_amqp10_connections -V'],
  ['list_amqp10_sessions -V'],
  ['list_amqp10_links -V'],
  ['list_mqtt_connections -V'],
  ['list_stomp_connections -V'],
  ['list_web_mqtt_connections -V'],
  ['peek q 2', /payload\tsecond/],
  ['peek q 3', /does not have a message/, 69],
  ['peek c 1', /Cannot peek into a classic queue/, 69],
  ['reclaim_quorum_memory q'],
  ['quorum_status q'],
  ['add_member q rabbit@none --membership voter', /Error/, 69],
  ['delete_member q rabbit@none'],
  ['grow NODE all'],
  ['grow_to_count 3 all --membership voter'],
  ['grow_to_count 3 odd', /expected all or even/, 69],
  ['transfer_leadership q NODE'],
  ['transfer_leadership s NODE'],
  ['transfer_leadership q rabbit@none', /the queue has no replica on rabbit@none/, 69],
  ['transfer_leadership c NODE', /Cannot transfer leadership of a classic queue/, 69],
  ['check_for_quorum_queues_without_an_elected_leader --across-all-vhosts .*', /responsive/],
  ['check_for_quorum_queues_without_an_elected_leader (', /not a valid regular expression/, 64],
  ['shrink rabbit@none'],
  ['stream_status s', /writer/],
  ['add_replica s NODE'],
  ['delete_replica s NODE', /last_node/, 69],
  ['grow_streams NODE all'],
  ['shrink_streams rabbit@none'],
  ['restart_stream s', /^\S+@\S+\n$/],
  ['list_stream_tracking s --all'],
  ['reset_offset --stream s --reference r', /has no offset with the reference 'r'/, 69],
  ['list_replica_moves'],
  ['dismiss_message_loss'],
  ['dismiss_message_loss --queue none', /not_found/, 69],
  ['rebalance stream'],
  ['rebalance all'],
  ['check_if_node_is_quorum_critical'],
  ['check_if_node_is_mirror_sync_critical'],
  ['check_if_new_quorum_queue_replicas_have_finished_initial_sync'],
  ['await_online_quorum_plus_one'],
  ['await_online_synchronized_mirror'],
  ['await_online_nodes 1'],
  ['suspend_listeners'],
  ['resume_listeners'],
  ['drain'],
  ['revive'],
  ['post_upgrade'],
  ['close_connection <gone> bye'],
  ['close_connection gone bye', /connection 'gone' does not exist/, 69],
  ['close_all_connections maintenance'],
  ['close_all_user_connections lena bye'],
  ['export_definitions -'],
  ['import_definitions empty.json'],
  ['pause_queue q', /^$/],
  ['pause_queue s', /cannot be paused: it is a stream/, 69],
  ['resume_queue q'],
  ['resume_queue none', /no queue 'none'/, 69],
  ['set_message_group q acme {"rate":5}', /has no message groups/, 69],
  ['pause_message_group q acme', /has no message groups/, 69],
  ['resume_message_group q acme'],
  ['clear_message_group none acme', /no queue 'none'/, 69],
  ['list_message_groups q'],
  ['list_message_groups s', /is a stream/, 69],
  ['retry_delayed q', /released/],
  ['retry_delayed s', /is a stream/, 69],
  ['purge_queue q'],
  ['delete_queue q'],
  ['delete_user lena'],
  ['delete_vhost v'],
  ['plugins list -e -m'],
  ['plugins enable rabbitmq_event_exchange'],
  ['plugins is_enabled rabbitmq_event_exchange'],
  ['plugins disable rabbitmq_event_exchange'],
  ['plugins enable rabbitmq_queue_federation', /rabbitmq_federation/],
  ['federation_status'],
  ['plugins set rabbitmq_mqtt'],
  ['plugins enable --offline rabbitmq_management'],
  ['plugins directories --offline', /file: .*enabled_plugins/],
  ['plugins autocomplete di', /^directories\ndisable\n$/],
  ['decommission_mqtt_node NODE'],
  ['decommission_mqtt_node rabbit@none', /not a member/, 69],
  ['import_definitions renamed.json', /^Warning: the import renames the cluster from '.*' to 'imported'\n$/],
  ['import_definitions renamed.json', /^$/],
  ['forget_cluster_node rabbit@none', /not in the cluster/, 69],
  ['forget_cluster_node --dry-run NODE', /^Deletes queue /],
  ['decommission', /cannot leave, and nothing was changed: there is no other node/, 69],
  ['upgrade check', /^All nodes already run Warren /],
  ['upgrade now', /expected check/, 64],
  ['hipe_compile x'],
  ['rename_cluster_node a b'],
  ['stop_app'],
  ['is_running', /is not running/],
  ['check_virtual_hosts', /to be running/, 64],
  ['update_cluster_nodes NODE'],
  ['join_cluster NODE', /itself/, 70],
  ['change_cluster_node_type disc', /not_clustered/, 69],
  ['force_boot'],
  ['reset'],
  ['force_reset'],
  ['start_app'],
  ['shutdown --wait'],
  ['stop --idempotent'],
];

test('each command gives its output and exit code', async (context) => {
  process.env['WARREN_TEST_PASSWORD'] = 'secret';
  const { node, control } = await startControlledNode();
  context.after(() => node.stop());
  const client = await connect(`amqp://127.0.0.1:${node.ports.amqp}`);
  const channel = await client.createConfirmChannel();
  await channel.assertQueue('c');
  await channel.assertQueue('q', { arguments: { 'x-queue-type': 'quorum' } });
  await channel.assertQueue('s', { arguments: { 'x-queue-type': 'stream' } });
  for (const body of ['first', 'second']) channel.sendToQueue('q', Buffer.from(body));
  await channel.waitForConfirms();
  await client.close();
  const world = {
    files: {
      'renamed.json': '{"global_parameters":[{"name":"cluster_name","value":"imported"}]}',
      'empty.json': '{"queues":[]}',
      '/var/lib/rabbitmq/rabbit.pid': '1',
    },
    runningPids: [1],
    environment: { RABBITMQ_ENABLED_PLUGINS_FILE: join(temporaryFolder('plugins'), 'enabled_plugins') },
  };
  const wrong: string[] = [];
  for (const [line, output = /^/, exitCode = 0] of SCRIPT.filter(([line]) => isBuilt(line))) {
    const filled = line.replace('PORT', String(node.ports.amqp)).replace('NODE', node.name);
    const { code, out, err } = await control(`-q ${filled}`, world);
    if (code !== exitCode || !output.test(out + err)) wrong.push(`${line}: ${code} ${out}${err}`);
  }
  assert.deepEqual(wrong, []);
});

test('an unavailable command prints one line and fails, whatever its options are', async () => {
  for (const name of unavailableCommands.flatMap(([names]) => names)) {
    const { code, out, err, address } = await run(['-p', 'shop', name, '--partitions', '3']);
    assert.deepEqual([code, out, address], [69, '', null]);
    assert.match(err, new RegExp(`^Error: ${name} is not available\\. .+; .+\n$`));
  }
  assert.equal((await run(['add_vhost', 'exec'])).code, 0);
});

test('a cluster with fewer members than its target size says so to probes', async (context) => {
  const config = { 'cluster_formation.target_cluster_size_hint': 3 };
  const { node, control } = await startControlledNode(config);
  context.after(() => node.stop());
  assert.equal((await control('eval rabbit_nodes:reached_target_cluster_size().')).out, 'false\n');
  assert.equal((await control('has_reached_target_cluster_size')).code, 69);
  for (const [settings, status] of [
    [config, 503],
    [{}, 200],
  ] as const) {
    const { api } = await startApiNode(context, { config: settings });
    const answer = await fetch(`http://127.0.0.1:${api.port}/api/health/checks/reached-target-cluster-size`);
    const reason = 'target cluster size not reached: 1 of 3 nodes are online';
    const expected = status === 200 ? { status: 'ok' } : { status: 'failed', reason, online: 1, target: 3 };
    assert.deepEqual([answer.status, await answer.json()], [status, expected]);
  }
});

test('hash_password works while the node is down, and resolver_info needs --offline for that', async () => {
  const fault = new LinkFault('unreachable', 'no node answers');
  assert.match((await run(['hash_password', 'x'], { fault })).out, /^\S{48}\n$/);
  assert.equal((await run(['resolver_info'], { fault })).code, 69);
});

test('docs/reference/commands.md matches the generated text, which has the operations of plugins', async () => {
  const text = await commandsDoc(startNode);
  assert.equal(readFileSync(join(repositoryRoot, 'docs/reference/commands.md'), 'utf8'), text);
  for (const name of ['shovel_status', 'federation_status', 'list_last_values'])
    assert.ok(text.includes(`\`${name}`), name);
});
