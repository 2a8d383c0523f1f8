/**
 * A program that embeds a durable server and a client agent, with TLS, gossip encryption and default deny. It prints what
 * it observes. Its working directory has the files of `consul tls ca create` and `consul tls cert create -server`.
 */
import { startAgent } from 'proconsul'
import { connect } from 'proconsul/client'

const token = '11111111-1111-1111-1111-111111111111'
const [serverPort, serfPort, httpsPort] = process.argv.slice(2).map(Number)
const caFile = 'consul-agent-ca.pem'
const common = {
  bind_addr: '127.0.0.1',
  encrypt: Buffer.alloc(32, 1).toString('base64'),
}
const acl = { enabled: true, default_policy: 'deny' }
const tls = { ca_file: caFile, verify_outgoing: true }
const ports = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0 }
const serverConfig = {
  ...common,
  node_name: 'server',
  server: true,
  bootstrap_expect: 1,
  data_dir: 'server',
  ports: { ...ports, server: serverPort, serf_lan: serfPort, https: httpsPort },
  acl: { ...acl, tokens: { initial_management: token, agent: token } },
  auto_encrypt: { allow_tls: true },
  tls: {
    defaults: { ...tls, cert_file: 'dc1-server-consul-0.pem', key_file: 'dc1-server-consul-0-key.pem' },
    internal_rpc: { verify_incoming: true, verify_server_hostname: true },
  },
}
const clientConfig = {
  ...common,
  node_name: 'client',
  data_dir: 'client',
  ports: { ...ports, server: serverPort },
  retry_join: [`127.0.0.1:${serfPort}`],
  acl: { ...acl, tokens: { agent: token } },
  auto_encrypt: { tls: true },
  tls: { defaults: tls },
}

const first = await startAgent({ config: serverConfig })
await first.ready
const client = await startAgent({ config: clientConfig })
await client.ready
const consul = connect({ address: client.http, token })
await consul.acl.policies.create({ Name: 'app', Rules: 'key_prefix "app/" { policy = "write" }' })
const { SecretID } = await consul.acl.tokens.create({ Policies: [{ Name: 'app' }] })
await connect({ address: client.http, token: SecretID }).kv.put('app/color', 'green')
console.log('anonymous:', (await fetch(`${client.http}/v1/kv/app/color`, { method: 'PUT' })).status)
console.log(
  'filtered:',
  (await consul.catalog.nodes({ filter: 'Node matches "^s.r"' })).value.map(({ Node }) => Node).join(),
)
const twin = await startAgent({ config: { ...serverConfig, ports } }).catch((error) => error)
console.log('twin:', twin.kind)
await client.stop()
await first.stop()

const second = await startAgent({ config: serverConfig })
await second.ready
const https = connect({ address: `https://127.0.0.1:${httpsPort}`, caFile, token: SecretID })
console.log('restarted:', (await https.kv.getText('app/color')).value)
await second.stop()
console.log('globals:', typeof Reflect.metadata)
