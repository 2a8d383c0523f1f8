/** Configuration keys: ACLs and the audit log. */
import { struct } from '../input/shapes.ts'
import { boolean, duration, ofType, renamed, string } from './key.ts'

const AUDIT_SINK = struct({
  string: 'name type format path delivery_guarantee mode rotate_duration',
  int: 'rotate_bytes rotate_max_files',
})

export const ACL_KEYS = [
  ofType('list of objects', { kind: 'list', of: struct({ string: 'accessor_id secret_id' }) })(
    'acl.tokens.managed_service_provider',
    'Tokens of a managed service provider: `accessor_id`, `secret_id`.',
    { inactive: 'enterprise' },
  ),
  string('acl.tokens.initial_management', "Secret of a management token that the primary datacenter's leader creates."),
  string('acl.tokens.agent_recovery', "Token for the agent's own endpoints that works without servers.", {
    reload: 'acl',
  }),
  string(
    'acl.tokens.config_file_service_registration',
    'Token that registers services and checks from configuration files that have no `token`.',
    { reload: 'acl' },
  ),
  string('acl.tokens.replication', 'Token with which a secondary datacenter replicates from the primary.', {
    reload: 'acl',
  }),
  string('acl.tokens.default', 'Token for requests that carry none.', { reload: 'acl' }),
  string('acl.tokens.agent', "Token for the agent's own operations, such as anti-entropy.", {
    defaultText: '`acl.tokens.default`',
    reload: 'acl',
  }),
  string('acl.tokens.dns', 'Token for DNS lookups.', { defaultText: '`acl.tokens.default`', reload: 'acl' }),
  renamed('acl.tokens.master', 'acl.tokens.initial_management'),
  renamed('acl.tokens.agent_master', 'acl.tokens.agent_recovery'),
  boolean('acl.enabled', 'Enables ACLs.'),
  boolean('acl.enable_token_replication', 'Replicates global tokens to the servers of this secondary datacenter.'),
  boolean('acl.enable_key_list_policy', 'Requires `list` access for recursive KV reads and key listings.'),
  boolean(
    'acl.enable_token_persistence',
    'Agent tokens set over HTTP: `true` keeps them even if the configured ones change; with `false`, a reload or stop drops them.',
    { defaultText: 'kept until the configured token changes', reload: 'acl' },
  ),
  boolean('acl.msp_disable_bootstrap', 'Disables ACL bootstrapping for managed service providers.', {
    inactive: 'enterprise',
  }),
  duration('acl.policy_ttl', 'Time for which policies fetched from other agents are cached.', { default: '30s' }),
  duration('acl.role_ttl', 'Time for which roles fetched from other agents are cached.', { fallback: '30s' }),
  duration('acl.token_ttl', 'Time for which tokens fetched from other agents are cached.', { default: '30s' }),
  string(
    'acl.down_policy',
    'Policy while tokens cannot be resolved: `allow`, `deny`, `extend-cache` or `async-cache`.',
    { default: 'extend-cache' },
  ),
  string('acl.default_policy', 'Policy for requests that no rule matches: `allow` or `deny`.', { default: 'allow' }),
  string(
    'default_intention_policy',
    'Decides the mesh connections that no intention matches: `allow` or `deny`. An agent without it follows a `deny` of its servers.',
    { defaultText: '`acl.default_policy`' },
  ),
  duration('acl.disabled_ttl', 'Interval at which old clients rechecked whether the servers had ACLs enabled.', {
    inactive: 'internal',
  }),
  ofType('map of objects', { kind: 'map', of: AUDIT_SINK })(
    'audit.sink',
    'Audit log files by name, each with `path`, `mode` and `rotate_*` settings.',
  ),
  boolean('audit.enabled', 'Enables the [audit log](../guides/audit-log.md) of the HTTP API.'),
  boolean('audit.rpc_enabled', 'Also audits RPCs.', { inactive: 'enterprise' }),
]
