/**
 * Gives an agent secrets in every supported way and uses them on every code path. None of them may then appear in any
 * output that people read or share: the trace log, log streams, `/v1/agent/self`, metrics, the `consul debug` archive,
 * the audit log or the output of checks.
 */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { file, load } from '../../../src/agent/config/build.testing.ts'
import { debugConfig } from '../../../src/agent/config/debug/debug-config.ts'
import { CANARIES, canary, canarySettings, dormantCanarySettings, PUBLIC_FIELDS } from '../../support/canaries.ts'
import { textFields } from '../../support/config-fields.ts'
import { type AgentProcess, runCommand, startAgentProcess } from '../../support/process.ts'

const randomSecret = () => `s3cret-${randomBytes(6).toString('hex')}`
const key = () => randomBytes(32).toString('base64')

/** Named after where they are used. */
const SECRETS = {
  management: canary('acl.tokens.initial_management', randomUUID()),
  agent: canary('acl.tokens.agent', randomUUID()),
  recovery: canary('acl.tokens.agent_recovery'),
  byFlag: canary('acl.tokens.config_file_service_registration'),
  gossip: canary('encrypt', key()),
  newGossip: key(),
  ofService: canary('service.token', randomUUID()),
  ofWatch: randomUUID(),
  inHeader: randomSecret(),
  inUrl: randomSecret(),
  inJoin: randomSecret(),
  byDefault: canary('acl.tokens.default', randomUUID()),
  ofQuery: randomUUID(),
  made: randomUUID(),
  setLater: randomUUID(),
  unknown: randomUUID(),
  unknownWord: randomSecret(),
}

/** Show that the checks, watches and other users of the canaries have run. */
const REACHED = [
  /HTTP POST http:\S+ 200 OK Output: Cannot serve/,
  /Get \\"http:\/\/127.0.0.1:1\/redirect/,
  /executable file not found/,
  /Failed to run watch handler/,
  /http watch handler output.*Cannot serve/,
  /Failed to invoke http watch handler/,
  /request to the metrics backend failed/,
]

function settings(folder: string): object {
  const check = {
    name: 'c',
    http: `http://me:${SECRETS.inUrl}@127.85.0.9:1/x`,
    header: { Authorization: [`Bearer ${SECRETS.inHeader}`] },
    interval: '200ms',
  }
  return {
    acl: {
      enabled: true,
      default_policy: 'deny',
      enable_token_persistence: true,
      tokens: { initial_management: SECRETS.management, default: SECRETS.byDefault, agent_recovery: SECRETS.recovery },
    },
    audit: { enabled: true, sink: { a: { path: join(folder, 'audit.json') } } },
    encrypt: SECRETS.gossip,
    enable_debug: true,
    log_file: join(folder, 'agent.log'),
    retry_join: [`provider=os password=${SECRETS.inJoin}`],
    services: [{ name: 'web', token: SECRETS.ofService, check }],
    telemetry: { prometheus_retention_time: '1m' },
    watches: [{ type: 'key', key: 'a', token: SECRETS.ofWatch, handler_type: 'script', args: ['true'] }],
  }
}

suite('secrets', { timeout: 120_000 }, () => {
  let folder = ''
  let agent: AgentProcess
  const streams: string[] = []
  const dormant = dormantCanarySettings()
  const echo = createServer(({ url = '', headers }, response) => {
    if (url.startsWith('/redirect')) response.writeHead(307, { Location: `http://127.0.0.1:1${url}` })
    response.end(`Cannot serve ${url} ${headers['x-api-key']}`)
  })
  before(async () => {
    await once(echo.listen(0, '127.0.0.1'), 'listening')
    const planted = canarySettings(`127.0.0.1:${(echo.address() as AddressInfo).port}`)
    folder = mkdtempSync(join(tmpdir(), 'proconsul-secrets-'))
    writeFileSync(join(folder, 'a.json'), JSON.stringify(settings(folder)))
    writeFileSync(join(folder, 'b.json'), JSON.stringify(planted))
    const args = [
      ...['-dev', '-node=x', '-log-level=trace', ...['a', 'b'].map((name) => `-config-file=${folder}/${name}.json`)],
      `-hcl=acl { tokens { agent = "${SECRETS.agent}" config_file_service_registration = "${SECRETS.byFlag}" } }`,
      `-hcl=watches = [{ type = "nodes" args = ["true", "${canary('watches')}"] }]`,
    ]
    agent = await startAgentProcess(args, { token: SECRETS.management })
  })
  after(async () => {
    echo.close().closeAllConnections()
    await agent.kill()
    rmSync(folder, { recursive: true, force: true })
  })

  const as = (token: string) => ({ 'X-Consul-Token': token })
  const send = (method: string, path: string, body?: object | string, headers = as(SECRETS.management)) =>
    agent.http(method, path, typeof body === 'object' ? JSON.stringify(body) : body, headers)

  async function follow(path: string): Promise<void> {
    const response = await fetch(`http://127.0.0.1:${agent.ports.http}${path}`, { headers: as(SECRETS.management) })
    assert.equal(response.status, 200)
    const at = streams.push('') - 1
    void (async () => {
      for await (const chunk of response.body!) streams[at] += Buffer.from(chunk).toString()
    })().catch(() => {})
  }

  async function useThemAll(): Promise<void> {
    const Policies = [{ Name: 'global-management' }]
    for (const name of ['made', 'ofQuery', 'ofService', 'ofWatch', 'agent', 'setLater', 'byDefault'] as const) {
      const token = { SecretID: SECRETS[name], Policies }
      assert.equal((await send('PUT', '/v1/acl/token', token)).status, 200, name)
    }
    const { AccessorID } = JSON.parse((await send('GET', '/v1/acl/token/self', undefined, as(SECRETS.made))).body)
    await send('GET', `/v1/acl/token/${AccessorID}?expanded`)
    await send('PUT', `/v1/acl/token/${AccessorID}`, { AccessorID, SecretID: SECRETS.made, Policies })
    await send('PUT', '/v1/acl/bootstrap', { BootstrapSecret: SECRETS.unknown })
    await send('PUT', '/v1/agent/token/agent', { Token: SECRETS.setLater })
    const Service = { Name: 'api', Token: SECRETS.made, Check: { TTL: '1m' } }
    const registered = await send('PUT', `/v1/agent/service/register?token=${SECRETS.made}`, Service)
    assert.equal(registered.status, 200, registered.body)
    const query = { Name: 'q', Token: SECRETS.ofQuery, Service: { Service: 'web' } }
    assert.equal((await send('POST', '/v1/query', query)).status, 200)
    await send('GET', '/v1/query/q/execute')
    for (const Key of [SECRETS.newGossip, SECRETS.gossip]) {
      await send('POST', '/v1/operator/keyring', { Key })
      await send('PUT', '/v1/operator/keyring', { Key })
    }
    await send('DELETE', '/v1/operator/keyring', { Key: SECRETS.newGossip })
    for (const token of Object.values(SECRETS)) {
      for (const path of ['/v1/kv/a', '/v1/catalog/nodes', '/v1/health/service/web', '/v1/agent/self', '/v1/nothing']) {
        const escaped = encodeURIComponent(token)
        await send('GET', `${path}?token=${escaped}`, undefined, {} as never)
        await send('GET', path, undefined, as(token))
        await send('GET', path, undefined, { Authorization: `Bearer ${token}` } as never)
      }
      for (const path of ['info', 'destroy', 'clone', 'update']) await send('PUT', `/v1/acl/${path}/${token}`)
      await send('GET', `/v1/acl/info/${token}`)
      if (token !== SECRETS.unknown && token !== SECRETS.unknownWord) {
        await send('GET', `/v1/acl/token/${token}`)
        await send('PUT', `/v1/kv/by/mistake/${token}`, 'v')
      }
    }
    await send('PUT', '/v1/txn', [{ KV: { Verb: 'set', Key: 'k', Value: 'dg==' } }])
    await send('PUT', '/v1/event/fire/e', 'x')
    await send('POST', '/v1/acl/login', { AuthMethod: 'none', BearerToken: SECRETS.unknownWord })
    await send('GET', '/v1/internal/ui/metrics-proxy/api/v1/query')
    const mistake = { type: 'nodes', arg: [canary('watches')] }
    const planted = readFileSync(join(folder, 'b.json'))
    writeFileSync(join(folder, 'b.json'), JSON.stringify({ watches: [mistake] }))
    streams.push((await send('PUT', '/v1/agent/reload')).body)
    assert.match(streams.at(-1)!, /Failed to parse watch/)
    writeFileSync(join(folder, 'b.json'), planted)
    await send('PUT', '/v1/agent/reload')
    await send('POST', '/v1/acl/logout', undefined, as(SECRETS.made))
  }

  test('every field of the configuration has a canary, or is known to hold no secret', () => {
    const fields = textFields().filter((name) => !name.endsWith('_file'))
    const classified = [...PUBLIC_FIELDS, ...new Set(CANARIES.values())]
    const undecided = fields.filter((name) => !classified.includes(name))
    const unknown = classified.filter((name) => !fields.includes(name))
    assert.deepEqual({ undecided, unknown }, { undecided: [], unknown: [] })
  })

  test('appear in no log, response or debug archive', async () => {
    await follow('/v1/agent/monitor?loglevel=trace')
    await follow('/v1/agent/monitor?loglevel=trace&logjson')
    await useThemAll()
    const gathered = join(folder, 'gathered')
    const debug = ['debug', '-archive=false', '-duration=10s', '-interval=5s', `-output=${gathered}`]
    const env = {
      CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`,
      CONSUL_HTTP_TOKEN: SECRETS.management,
    }
    const { code, stdout, stderr } = await runCommand(debug, { env })
    assert.equal(code, 0, stderr)
    const outputs: [string, string][] = [
      ['output', agent.output()],
      ['debug', stdout + stderr],
      ...streams.map((text): [string, string] => ['monitor', text]),
      ...filesIn(gathered),
      ...['agent.log', 'audit.json'].map((name): [string, string] => [name, textOf(join(folder, name))]),
    ]
    for (const path of [
      '/v1/agent/self',
      '/v1/agent/metrics',
      '/v1/agent/metrics?format=prometheus',
      '/v1/agent/host',
      '/v1/agent/checks',
      '/v1/agent/conditional-tags',
      '/v1/agent/diagnostics',
      '/v1/health/state/any',
      '/v1/history',
    ]) {
      const { status, body } = await send('GET', path)
      assert.equal(status, 200, path)
      outputs.push([path, body])
    }
    for (const settings of dormant) {
      const { config, warnings } = load(file({ data_dir: '/d', ...settings }))
      outputs.push(['a loaded configuration', JSON.stringify([debugConfig(config, ''), warnings])])
    }
    for (const sign of REACHED)
      assert.ok(
        outputs.some(([, text]) => sign.test(text)),
        String(sign),
      )
    const secrets = [...Object.entries(SECRETS), ...[...CANARIES].map(([value, field]) => [field, value] as const)]
    const cmdline = await send('GET', '/debug/pprof/cmdline')
    assert.match(cmdline.body, /-log-level=trace/)
    outputs.push(['cmdline', cmdline.body])
    const found = outputs.flatMap(([where, text]) => {
      assert.ok(text.length > 0, where)
      return secrets.flatMap(([name, secret]) =>
        [secret, encodeURIComponent(secret)].flatMap((form) => {
          const at = text.indexOf(form)
          return at < 0 ? [] : [`${name} in ${where}: ${text.slice(Math.max(0, at - 200), at + 80)}`]
        }),
      )
    })
    assert.equal(found.length, 0, `${found.length} found:\n${[...new Set(found)].slice(0, 20).join('\n\n')}`)
  })
})

function filesIn(path: string): [string, string][] {
  if (!statSync(path).isDirectory()) return [[path, textOf(path)]]
  return readdirSync(path).flatMap((name) => filesIn(join(path, name)))
}

function textOf(path: string): string {
  const bytes = readFileSync(path)
  return (bytes[0] === 0x1f && bytes[1] === 0x8b ? gunzipSync(bytes) : bytes).toString('latin1')
}
