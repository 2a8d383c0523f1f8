/** The rows of an agent's own services, checks, events and diagnostics. */
import { type Change, consul, get, own, put, read, row, unseen } from '../row.ts'

const definition = { Name: '{fresh}', Port: 8080, Check: { TTL: '1h' } }
const register = put('/v1/agent/service/register', definition)
const deregister = put('/v1/agent/service/deregister/{fresh}')
const registerCheck = put('/v1/agent/check/register', { Name: '{fresh}', TTL: '1h', ServiceID: '{local}' })
const deregisterCheck = put('/v1/agent/check/deregister/{fresh}')
const mark = (verb: string) => put(`/v1/agent/check/${verb}/service:{local}`)
const updateCheck = put('/v1/agent/check/update/service:{local}', { Status: 'passing', Output: '{fresh}' })
const maintain = (what: string, enable: boolean) => put(`/v1/agent/${what}?enable=${enable}`)
const fire = put('/v1/event/fire/deploy', '{value}')

const CHECK: Change = { write: updateCheck, shows: '{fresh}' }
const SERVICE: Change = {
  write: put('/v1/agent/service/register', {
    Name: '{local}',
    Port: 8080,
    Tags: ['v1'],
    Meta: { revision: '{fresh}' },
  }),
  shows: '{fresh}',
}
const scans = true

export const AGENT_ROWS = [
  read('/v1/agent/self', '"client"'),
  read('/v1/agent/host', '"Memory"'),
  read('/v1/agent/version', '"HumanVersion"'),
  read('/v1/agent/members', '"server"'),
  read('/v1/agent/metrics', '"Gauges"'),
  read('/v1/agent/metrics?format=prometheus', '# TYPE consul_'),
  row(get('/v1/agent/metrics?format=prometheus', { atServer: true }), '# TYPE consul_raft'),
  row(get('/v1/agent/monitor?loglevel=error', { streams: true }), ''),
  read('/v1/agent/services', '"{local}"', SERVICE),
  read('/v1/agent/service/{local}', '"ContentHash"', SERVICE),
  read('/v1/agent/checks', '"service:{local}"', CHECK),
  read('/v1/agent/health/service/id/{local}', '"passing"', CHECK),
  read('/v1/agent/health/service/name/{local}', '"passing"', CHECK),

  row(mark('pass'), '', { note: 'a heartbeat' }),
  row(mark('warn'), '', { after: [mark('pass')] }),
  row(mark('fail'), '', { after: [mark('pass')] }),
  row(updateCheck, '', { note: 'a new output' }),
  row(register, '', { after: [deregister] }),
  row(deregister, '', { before: [register] }),
  row(registerCheck, '', { after: [deregisterCheck] }),
  row(deregisterCheck, '', { before: [registerCheck] }),
  ...['maintenance', 'service/maintenance/{local}'].flatMap((what) => [
    row(maintain(what, true), '', { after: [maintain(what, false)] }),
    row(maintain(what, false), '', { before: [maintain(what, true)] }),
  ]),
  row(put('/v1/agent/token/replication', { Token: '{token}' }), ''),
  row(put('/v1/agent/join/{serverGossip}'), ''),
  row(fire, '"deploy"'),
  read('/v1/event/list', '[', unseen({ write: fire }), { differs: 'gossip delays or drops events of a burst' }),
  read('/debug/pprof/', 'heap'),
  read('/debug/pprof/cmdline', 'agent'),

  row(consul('version'), 'Consul v'),
  row(consul('info'), 'serf_lan'),
  row(consul('members'), 'alive'),
  row(consul('join {serverGossip}'), 'Successfully joined'),
  row(consul('event -name=deploy'), 'Event ID'),
  row(consul('maint -enable -service={local}'), 'enabled', { after: [maintain('service/maintenance/{local}', false)] }),
  row(consul('services register -name={fresh} -port=8080'), '{fresh}', { after: [deregister] }),
  row(consul('services register web.hcl', { 'web.hcl': 'service { name = "{fresh}" port = 8080 }' }), '{fresh}', {
    after: [deregister],
  }),
  row(consul('services deregister -id={fresh}'), '{fresh}', { before: [register] }),
  row(consul('validate agent.hcl', { 'agent.hcl': 'data_dir = "data" bind_addr = "127.0.0.1"' }), 'is valid'),
  row(consul('troubleshoot ports -host=127.0.0.1 -ports={httpPort}'), 'open'),
  row(consul('keygen'), '='),
  row(consul('tls ca create'), 'consul-agent-ca.pem'),
  row(consul('tls cert create -server'), 'dc1-server-consul-0.pem', { before: [consul('tls ca create')] }),
  row(consul('kv -help'), 'Usage'),

  own(
    read('/v1/agent/restart', '{'),
    read('/v1/agent/metrics/certificates', '"'),
    read('/v1/agent/top', '{'),
    read('/v1/agent/denials', '"'),
    read('/v1/agent/diagnostics?brief', '"client"'),
    read('/v1/agent/diagnostics', '"client"'),
    read('/v1/agent/dns/explain?name={service}.service.consul', '{node}'),
    read('/v1/agent/conditional-tags', ''),
    read('/v1/features', '"Features"'),
    read('/v1/openapi.json', '"/v1/kv/'),
    read('/v1/internal/rpc/methods', 'KVS.Apply'),
    row(consul('services heartbeat -id={local}'), ''),
    row(consul('configtest -config-file=agent.hcl', { 'agent.hcl': 'data_dir = "data" bind_addr = "127.0.0.1"' }), ''),
    row(consul('help kv put'), 'Usage'),
    row(consul('status'), 'Leader', { scans }),
    row(consul('doctor {service}'), '{service}'),
  ),

  // A reload registers all services again, and anti-entropy would disturb the next rows.
  row(put('/v1/agent/reload'), '', { scans, last: true }),
  row(consul('reload'), 'reload triggered', { scans, last: true }),
  row(put('/v1/agent/reload'), '', { note: 'all services changed', redefinesServices: true, scans, last: true }),
].flat()
