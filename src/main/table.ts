/**
 * All commands by full name, with their synopsis and module. A module is loaded only when one of its commands runs. The
 * names are those of Consul 1.16.4, plus `acl translate-rules` and `configtest` from older versions and
 * `acl templated-policy` from later ones. `snapshot agent` is Consul Enterprise's. `acl explain`, `apply`,
 * `cluster`, `diff`, `doctor`, `drain`, `export`, `history`, `migrate`, `notify`, `status` and `snapshot decrypt` are
 * Proconsul extensions, as are `acl team`, `acl token rotate`, `connect ca roots`,
 * `containers`, `dns`, `services heartbeat` and `list`,
 * `session` and `wait`. The top-level synopses match Consul's usage text (test/e2e/cli/quick-start.test.ts).
 */
import type { Command } from '../cli/command.ts'

/** A module that exports commands by full name. */
interface Module {
  commands: Readonly<Record<string, Command>>
}

interface Entry {
  synopsis: string
  module(): Promise<Module>
}

const acl = () => import('../cli/commands/acl.ts')
const aclAuthMethod = () => import('../cli/commands/acl-auth-method.ts')
const aclBindingRule = () => import('../cli/commands/acl-binding-rule.ts')
const aclDenials = () => import('../cli/commands/acl-denials.ts')
const aclExplain = () => import('../cli/commands/acl-explain.ts')
const aclPolicy = () => import('../cli/commands/acl-policy.ts')
const aclRole = () => import('../cli/commands/acl-role.ts')
const aclTeam = () => import('../tools/teams/commands.ts')
const aclTemplated = () => import('../cli/commands/acl-templated-policy.ts')
const aclToken = () => import('../cli/commands/acl-token.ts')
const aclTokenRotate = () => import('../cli/commands/acl-token-rotate.ts')
const agent = () => import('../cli/commands/agent.ts')
const agentless = () => import('../cli/commands/agentless.ts')
const apply = () => import('../tools/apply/commands.ts')
const catalog = () => import('../cli/commands/catalog.ts')
const cluster = () => import('../cli/commands/cluster.ts')
const config = () => import('../cli/commands/config.ts')
const connect = () => import('../cli/commands/connect.ts')
const connectCa = () => import('../cli/commands/connect-ca.ts')
const connectEnvoy = () => import('../cli/commands/connect-envoy.ts')
const connectExpose = () => import('../cli/commands/connect-expose.ts')
const connectProxy = () => import('../cli/commands/connect-proxy.ts')
const connectRedirect = () => import('../cli/commands/connect-redirect.ts')
const containers = () => import('../tools/containers/commands.ts')
const debug = () => import('../cli/commands/debug.ts')
const dnsSetup = () => import('../tools/dns-setup/command.ts')
const doctor = () => import('../tools/doctor/command.ts')
const drain = () => import('../cli/commands/drain.ts')
const event = () => import('../cli/commands/event.ts')
const exec = () => import('../cli/commands/exec.ts')
const forceLeave = () => import('../cli/commands/force-leave.ts')
const help = () => import('../cli/commands/help.ts')
const callers = () => import('../cli/commands/callers.ts')
const history = () => import('../cli/commands/history.ts')
const info = () => import('../cli/commands/info.ts')
const intention = () => import('../cli/commands/intention.ts')
const join = () => import('../cli/commands/join.ts')
const keygen = () => import('../cli/commands/keygen.ts')
const keyring = () => import('../cli/commands/keyring.ts')
const kv = () => import('../cli/commands/kv.ts')
const kvHistory = () => import('../cli/commands/kv-history.ts')
const kvReplicate = () => import('../cli/commands/kv-replicate.ts')
const kvRestore = () => import('../cli/commands/kv-restore.ts')
const kvTransfer = () => import('../cli/commands/kv-transfer.ts')
const leave = () => import('../cli/commands/leave.ts')
const lock = () => import('../cli/commands/lock.ts')
const login = () => import('../cli/commands/login.ts')
const maint = () => import('../cli/commands/maint.ts')
const members = () => import('../cli/commands/members.ts')
const migrate = () => import('../tools/migrate/command.ts')
const rehearse = () => import('../tools/rehearse/command.ts')
const takeOver = () => import('../tools/take-over/command.ts')
const monitor = () => import('../cli/commands/monitor.ts')
const operator = () => import('../cli/commands/operator.ts')
const operatorFeature = () => import('../cli/commands/operator-feature.ts')
const operatorReplicas = () => import('../cli/commands/operator-replicas.ts')
const operatorState = () => import('../cli/commands/operator-state.ts')
const operatorTop = () => import('../cli/commands/operator-top.ts')
const operatorUsage = () => import('../cli/commands/operator-usage.ts')
const peering = () => import('../cli/commands/peering.ts')
const reload = () => import('../cli/commands/reload.ts')
const restart = () => import('../cli/commands/restart.ts')
const rtt = () => import('../cli/commands/rtt.ts')
const services = () => import('../cli/commands/services.ts')
const servicesExport = () => import('../cli/commands/services-export.ts')
const servicesExported = () => import('../cli/commands/services-exported.ts')
const servicesFailover = () => import('../cli/commands/services-failover.ts')
const servicesHeartbeat = () => import('../cli/commands/services-heartbeat.ts')
const servicesList = () => import('../cli/commands/services-list.ts')
const session = () => import('../cli/commands/session.ts')
const snapshot = () => import('../cli/commands/snapshot.ts')
const snapshotAgent = () => import('../cli/snapshot-agent/command.ts')
const snapshotServe = () => import('../cli/commands/snapshot-serve.ts')
const snapshotDecode = () => import('../cli/commands/snapshot-decode.ts')
const snapshotInspect = () => import('../cli/commands/snapshot-inspect.ts')
const status = () => import('../tools/doctor/status/command.ts')
const tls = () => import('../cli/commands/tls.ts')
const tlsCa = () => import('../cli/commands/tls-ca.ts')
const tlsCert = () => import('../cli/commands/tls-cert.ts')
const troubleshoot = () => import('../cli/commands/troubleshoot.ts')
const troubleshootEnvoy = () => import('../cli/commands/troubleshoot-envoy.ts')
const validate = () => import('../cli/commands/validate.ts')
const version = () => import('../cli/commands/version.ts')
const wait = () => import('../cli/commands/wait.ts')
const watch = () => import('../cli/commands/watch.ts')

export const TABLE: Readonly<Record<string, Entry>> = {
  acl: { synopsis: "Interact with Consul's ACLs", module: acl },
  'acl auth-method': { synopsis: 'Manage auth methods', module: aclAuthMethod },
  'acl auth-method create': { synopsis: 'Add an auth method', module: aclAuthMethod },
  'acl auth-method delete': { synopsis: 'Remove an auth method', module: aclAuthMethod },
  'acl auth-method list': { synopsis: 'List auth methods', module: aclAuthMethod },
  'acl auth-method read': { synopsis: 'Show an auth method', module: aclAuthMethod },
  'acl auth-method update': { synopsis: 'Change an auth method', module: aclAuthMethod },
  'acl binding-rule': { synopsis: 'Manage binding rules', module: aclBindingRule },
  'acl binding-rule create': { synopsis: 'Add a binding rule', module: aclBindingRule },
  'acl binding-rule delete': { synopsis: 'Remove a binding rule', module: aclBindingRule },
  'acl binding-rule list': { synopsis: 'List binding rules', module: aclBindingRule },
  'acl binding-rule read': { synopsis: 'Show a binding rule', module: aclBindingRule },
  'acl binding-rule update': { synopsis: 'Change a binding rule', module: aclBindingRule },
  'acl bootstrap': { synopsis: 'Create the initial management token', module: acl },
  'acl denials': { synopsis: 'List what ACLs have refused, and the rules that would allow it', module: aclDenials },
  'acl explain': { synopsis: 'Explain why a token is allowed or denied an action', module: aclExplain },
  'acl policy': { synopsis: 'Manage policies', module: aclPolicy },
  'acl policy create': { synopsis: 'Add a policy', module: aclPolicy },
  'acl policy delete': { synopsis: 'Remove a policy', module: aclPolicy },
  'acl policy list': { synopsis: 'List policies', module: aclPolicy },
  'acl policy read': { synopsis: 'Show a policy', module: aclPolicy },
  'acl policy update': { synopsis: 'Change a policy', module: aclPolicy },
  'acl role': { synopsis: 'Manage roles', module: aclRole },
  'acl role create': { synopsis: 'Add a role', module: aclRole },
  'acl role delete': { synopsis: 'Remove a role', module: aclRole },
  'acl role list': { synopsis: 'List roles', module: aclRole },
  'acl role read': { synopsis: 'Show a role', module: aclRole },
  'acl role update': { synopsis: 'Change a role', module: aclRole },
  'acl set-agent-token': { synopsis: "Set one of the agent's own tokens", module: acl },
  'acl team': { synopsis: 'Set up teams that manage their own tokens', module: aclTeam },
  'acl team create': { synopsis: "Create a team's policies and roles", module: aclTeam },
  'acl templated-policy': { synopsis: 'Show the templates of templated policies', module: aclTemplated },
  'acl templated-policy list': { synopsis: 'List templates', module: aclTemplated },
  'acl templated-policy preview': { synopsis: 'Show the policy that a template generates', module: aclTemplated },
  'acl templated-policy read': { synopsis: 'Show a template', module: aclTemplated },
  'acl token': { synopsis: 'Manage tokens', module: aclToken },
  'acl token clone': { synopsis: 'Copy a token under a new accessor and secret ID', module: aclToken },
  'acl token create': { synopsis: 'Add a token', module: aclToken },
  'acl token delete': { synopsis: 'Remove a token', module: aclToken },
  'acl token list': { synopsis: 'List tokens', module: aclToken },
  'acl token read': { synopsis: 'Show a token', module: aclToken },
  'acl token rotate': { synopsis: 'Replace a token, and end it after a grace period', module: aclTokenRotate },
  'acl token update': { synopsis: 'Change a token', module: aclToken },
  'acl translate-rules': { synopsis: 'Convert legacy rules (removed in Consul 1.11)', module: acl },
  agent: { synopsis: 'Runs a Consul agent', module: agent },
  apply: { synopsis: 'Make the cluster match a directory', module: apply },
  callers: { synopsis: 'Show who has used a service, keys or a token', module: callers },
  catalog: { synopsis: 'Interact with the catalog', module: catalog },
  'catalog datacenters': { synopsis: 'List datacenters, nearest first', module: catalog },
  'catalog monitors': { synopsis: 'List who checks services without an agent, and when', module: agentless },
  'catalog nodes': { synopsis: "List a datacenter's nodes", module: catalog },
  'catalog renew': { synopsis: 'Renew the lease of a service without an agent', module: agentless },
  'catalog services': { synopsis: "List a datacenter's services", module: catalog },
  cluster: { synopsis: 'Set up a secured cluster, and rotate its keys', module: cluster },
  'cluster code': { synopsis: 'Print a code that distinguishes this machine from its copies', module: cluster },
  'cluster confirm': { synopsis: 'Let machines fetch new keys again', module: cluster },
  'cluster demo': { synopsis: 'Run a secured cluster on this machine', module: cluster },
  'cluster init': { synopsis: 'Set up the first server', module: cluster },
  'cluster join': { synopsis: 'Set up this machine as a member of a cluster', module: cluster },
  'cluster nodes': { synopsis: 'List the machines that have joined', module: cluster },
  'cluster remove': { synopsis: 'Remove machines from the cluster', module: cluster },
  'cluster rotate': { synopsis: 'Replace the gossip key or the CA', module: cluster },
  'cluster token': { synopsis: 'Manage join tokens', module: cluster },
  'cluster token create': { synopsis: 'Create a join token', module: cluster },
  'cluster token list': { synopsis: 'List the join tokens', module: cluster },
  'cluster token revoke': { synopsis: 'Revoke a join token', module: cluster },
  config: { synopsis: "Interact with Consul's Centralized Configurations", module: config },
  'config delete': { synopsis: 'Delete a config entry', module: config },
  'config list': { synopsis: 'List the config entries of one kind', module: config },
  'config read': { synopsis: 'Show a config entry', module: config },
  'config write': { synopsis: 'Write a config entry from HCL or JSON', module: config },
  configtest: { synopsis: 'Validate config file', module: validate },
  connect: { synopsis: 'Interact with Consul Connect', module: connect },
  'connect ca': { synopsis: "Manage the service mesh's CA", module: connectCa },
  'connect ca get-config': { synopsis: 'Show the CA configuration', module: connectCa },
  'connect ca roots': { synopsis: 'Print the root certificates', module: connectCa },
  'connect ca set-config': { synopsis: 'Update the CA configuration', module: connectCa },
  'connect envoy': { synopsis: 'Start Envoy as a mesh proxy', module: connectEnvoy },
  'connect envoy pipe-bootstrap': {
    synopsis: 'Pass a bootstrap configuration to Envoy through a pipe (internal)',
    module: connectEnvoy,
  },
  'connect expose': { synopsis: 'Add a mesh service to an ingress gateway', module: connectExpose },
  'connect proxy': { synopsis: 'Run the built-in mesh proxy', module: connectProxy },
  'connect redirect-traffic': {
    synopsis: 'Redirect service traffic through its sidecar proxy',
    module: connectRedirect,
  },
  containers: { synopsis: 'Register labelled containers as services', module: containers },
  'containers list': { synopsis: 'Show what each container is registered as', module: containers },
  'containers sync': { synopsis: "Keep the agent's services equal to the containers", module: containers },
  debug: { synopsis: 'Records a debugging archive for operators', module: debug },
  diff: { synopsis: 'Show how the cluster differs from a directory', module: apply },
  dns: { synopsis: "Connect this host's resolver to the agent", module: dnsSetup },
  'dns setup': { synopsis: 'Make .consul names resolve on this host and in its containers', module: dnsSetup },
  doctor: { synopsis: 'Find out what is wrong, and what to do about it', module: doctor },
  drain: { synopsis: 'Take instances or nodes out of service, through any agent', module: drain },
  'drain list': { synopsis: 'List the drains', module: drain },
  'drain start': { synopsis: 'Take instances or a node out of service', module: drain },
  'drain stop': { synopsis: 'Put drained instances or nodes back into service', module: drain },
  event: { synopsis: 'Fire a new event', module: event },
  exec: { synopsis: 'Executes a command on Consul nodes', module: exec },
  export: { synopsis: 'Write keys, ACL objects and config entries to a directory', module: apply },
  'force-leave': { synopsis: 'Forces a member of the cluster to enter the "left" state', module: forceLeave },
  help: { synopsis: 'Show the help of a command, or a page of the manual', module: help },
  history: { synopsis: 'Show what has happened to services and nodes', module: history },
  info: { synopsis: 'Provides debugging information for operators.', module: info },
  intention: { synopsis: 'Interact with Connect service intentions', module: intention },
  'intention check': { synopsis: 'Test whether one service may connect to another', module: intention },
  'intention create': { synopsis: 'Allow or deny connections between two services', module: intention },
  'intention delete': { synopsis: 'Remove an intention', module: intention },
  'intention get': { synopsis: 'Show an intention', module: intention },
  'intention list': { synopsis: 'List all intentions', module: intention },
  'intention match': { synopsis: 'List the intentions that apply to a service', module: intention },
  join: { synopsis: 'Tell Consul agent to join cluster', module: join },
  keygen: { synopsis: 'Generates a new encryption key', module: keygen },
  keyring: { synopsis: 'Manages gossip layer encryption keys', module: keyring },
  kv: { synopsis: 'Interact with the key-value store', module: kv },
  'kv delete': { synopsis: 'Delete a key, or all keys with a prefix', module: kv },
  'kv diff': { synopsis: 'Show how keys have changed', module: kvHistory },
  'kv export': { synopsis: 'Print the keys with a prefix as JSON', module: kvTransfer },
  'kv get': { synopsis: 'Read a key, or list keys', module: kv },
  'kv history': { synopsis: 'List the versions of a key', module: kvHistory },
  'kv import': { synopsis: 'Write the keys of a JSON export', module: kvTransfer },
  'kv purge': { synopsis: 'Remove the earlier versions of keys', module: kvRestore },
  'kv put': { synopsis: 'Write a key', module: kv },
  'kv replicate': { synopsis: 'Copy a prefix to all datacenters', module: kvReplicate },
  'kv restore': { synopsis: 'Put keys back as they were', module: kvRestore },
  'kv retention': { synopsis: 'Show or set how much history is kept', module: kvRestore },
  leave: { synopsis: 'Gracefully leaves the Consul cluster and shuts down', module: leave },
  lock: { synopsis: 'Execute a command holding a lock', module: lock },
  login: { synopsis: 'Login to Consul using an auth method', module: login },
  logout: { synopsis: 'Destroy a Consul token created with login', module: login },
  maint: { synopsis: 'Controls node or service maintenance mode', module: maint },
  members: { synopsis: 'Lists the members of a Consul cluster', module: members },
  migrate: { synopsis: 'Migrates from Consul to Proconsul', module: migrate },
  'migrate check': {
    synopsis: 'Checks a Consul datacenter for features that Proconsul does not support',
    module: migrate,
  },
  'migrate data': { synopsis: 'Converts a Consul data directory for use by Proconsul', module: migrate },
  'migrate go-back': { synopsis: 'Returns a systemd service from Proconsul to Consul', module: takeOver },
  'migrate rehearse': { synopsis: "Compares Proconsul's answers with Consul's, on your own data", module: rehearse },
  'migrate take-over': { synopsis: 'Replaces Consul with Proconsul in a systemd service', module: takeOver },
  monitor: { synopsis: 'Stream logs from a Consul agent', module: monitor },
  notify: { synopsis: 'Show and test the webhooks that receive events', module: history },
  'notify list': { synopsis: 'List the destinations of notifications', module: history },
  'notify test': { synopsis: 'Send a sample notification', module: history },
  operator: { synopsis: 'Provides cluster-level tools for Consul operators', module: operator },
  'operator agentless': { synopsis: 'Show the status of leases and external checks', module: agentless },
  'operator autopilot': { synopsis: 'Inspect and configure Autopilot', module: operator },
  'operator autopilot dismiss': { synopsis: 'Stop reporting a removed server as missing', module: operatorState },
  'operator autopilot get-config': { synopsis: "Show Autopilot's settings", module: operator },
  'operator autopilot set-config': { synopsis: "Change Autopilot's settings", module: operator },
  'operator autopilot state': { synopsis: 'Display the Autopilot state of the servers', module: operatorState },
  'operator feature': { synopsis: 'Read and set feature gates', module: operatorFeature },
  'operator feature get': { synopsis: 'Show a feature gate', module: operatorFeature },
  'operator feature list': { synopsis: 'List the feature gates', module: operatorFeature },
  'operator feature set': { synopsis: 'Enable or disable a feature gate', module: operatorFeature },
  'operator raft': { synopsis: 'Manage Raft peers and leadership', module: operator },
  'operator raft list-peers': { synopsis: 'List the Raft peers', module: operator },
  'operator raft remove-peer': { synopsis: 'Remove a Raft peer by ID or address', module: operator },
  'operator raft skip-entry': { synopsis: 'Resume servers that have stalled on a log entry', module: operator },
  'operator raft transfer-leader': { synopsis: 'Transfer Raft leadership to another server', module: operator },
  'operator replicas': { synopsis: "Compare and repair the servers' states", module: operatorReplicas },
  'operator replicas compare': { synopsis: "Compare the servers' states now", module: operatorReplicas },
  'operator replicas rebuild': { synopsis: "Replace a server's state with that of another", module: operatorReplicas },
  'operator replicas status': { synopsis: 'Show the latest comparison', module: operatorReplicas },
  'operator top': { synopsis: 'List the callers that cause the most load', module: operatorTop },
  'operator usage': { synopsis: 'Reports cluster usage', module: operatorUsage },
  'operator usage instances': { synopsis: 'Count nodes, services and instances', module: operatorUsage },
  peering: { synopsis: 'Manages cluster peering', module: peering },
  'peering delete': { synopsis: 'Deletes a peering', module: peering },
  'peering establish': { synopsis: 'Establishes a peering from a peering token', module: peering },
  'peering exported-services': { synopsis: 'Lists the services exported to a peer', module: peering },
  'peering generate-token': { synopsis: 'Generates a peering token for another cluster', module: peering },
  'peering list': { synopsis: 'Lists the peerings', module: peering },
  'peering read': { synopsis: 'Shows a peering', module: peering },
  reload: { synopsis: 'Triggers the agent to reload configuration files', module: reload },
  restart: { synopsis: 'Restarts or upgrades the agent without downtime', module: restart },
  rtt: { synopsis: 'Estimates network round trip time between nodes', module: rtt },
  services: { synopsis: 'Interact with services', module: services },
  'services deregister': { synopsis: 'Remove services from the agent', module: services },
  'services export': { synopsis: 'Export a service to peered clusters', module: servicesExport },
  'services exported-services': {
    synopsis: 'List the exported services and their consumers',
    module: servicesExported,
  },
  'services failover': {
    synopsis: 'Answer lookups from another datacenter when none is healthy',
    module: servicesFailover,
  },
  'services heartbeat': { synopsis: 'Send the heartbeat of a TTL check', module: servicesHeartbeat },
  'services imported-services': { synopsis: 'List the services imported from peers', module: servicesExported },
  'services list': { synopsis: 'List the services, or the instances of one, with their health', module: servicesList },
  'services register': { synopsis: 'Add services to the agent', module: services },
  session: { synopsis: 'Show who holds which lock, and free it', module: session },
  'session destroy': { synopsis: 'End a session, and free its locks', module: session },
  'session list': { synopsis: 'List the sessions with their locks', module: session },
  'session read': { synopsis: 'Show a session', module: session },
  snapshot: { synopsis: 'Saves, restores and inspects snapshots of Consul server state', module: snapshot },
  'snapshot agent': { synopsis: 'Save snapshots on a schedule', module: snapshotAgent },
  'snapshot decrypt': { synopsis: 'Turn an encrypted backup into a plain snapshot file', module: snapshot },
  'snapshot decode': { synopsis: 'Print the records of a snapshot file as JSON', module: snapshotDecode },
  'snapshot inspect': { synopsis: 'Summarize the contents of a snapshot file', module: snapshotInspect },
  'snapshot restore': { synopsis: 'Replace the cluster state with a snapshot', module: snapshot },
  'snapshot save': { synopsis: 'Write the cluster state to a snapshot file', module: snapshot },
  'snapshot serve': { synopsis: 'Serve a snapshot file read-only through the API and UI', module: snapshotServe },
  status: { synopsis: 'Show the state of the datacenter on one screen', module: status },
  tls: { synopsis: 'Builtin helpers for creating CAs and certificates', module: tls },
  'tls ca': { synopsis: 'Manage a CA for agent TLS', module: tls },
  'tls ca create': { synopsis: 'Generate a CA certificate and key', module: tlsCa },
  'tls cert': { synopsis: 'Manage TLS certificates', module: tls },
  'tls cert create': { synopsis: 'Issue a server, client or CLI certificate', module: tlsCert },
  troubleshoot: { synopsis: 'Diagnoses network and service mesh connectivity', module: troubleshoot },
  'troubleshoot ports': { synopsis: 'Checks which ports of a server are reachable', module: troubleshoot },
  'troubleshoot proxy': { synopsis: 'Diagnoses the connection from a proxy to an upstream', module: troubleshootEnvoy },
  'troubleshoot upstreams': { synopsis: 'Lists the upstreams of a proxy', module: troubleshootEnvoy },
  validate: { synopsis: 'Validate config files/directories', module: validate },
  version: { synopsis: 'Prints the Consul version', module: version },
  wait: { synopsis: 'Wait for a leader, healthy instances or a key', module: wait },
  watch: { synopsis: 'Watch for changes in Consul', module: watch },
}
