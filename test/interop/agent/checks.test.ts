/**
 * Runs the same checks on Consul and Proconsul against the same targets: healthy, failing, slow, broken, flapping and
 * recovering. Their results must match, including the output where its wording is Consul's.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createTls } from 'node:https'
import type { AddressInfo } from 'node:net'
import { after, before, suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { inspect, isDeepStrictEqual } from 'node:util'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'

const real = process.env.REAL_CONSUL_1_16
const skip = NO_CONSUL_1_16

/** Far longer than any check needs to run and sync to the catalog. */
const WAIT_MS = 120_000

interface Check {
  CheckID: string
  Status: string
  Output: string
  Type: string
  ServiceName: string
}

/** The target's handler for each path. An agent's name in the path identifies the caller. */
const handlers = new Map<string, (request: IncomingMessage, response: ServerResponse) => void>()
const target = createServer((request, response) => {
  const path = request.url ?? ''
  const handler = handlers.get(path)
  if (handler !== undefined) return handler(request, response)
  const status = Number(path.slice(1))
  if (status > 0) response.statusCode = status
  response.end('hello')
})
handlers.set('/slow', () => {})
handlers.set('/big', (_, response) => response.end(`${'x'.repeat(9_000)}END`))
handlers.set('/echo', ({ method, headers }, response) => {
  const { host, accept, 'x-a': a, 'user-agent': agent, 'content-length': length } = headers
  response.end(JSON.stringify([method, host, accept, a, agent, length]))
})
handlers.set('/redirect', (_, response) => response.writeHead(302, { location: '/echo' }).end('moved'))
handlers.set('/loop', (_, response) => response.writeHead(302, { location: '/loop' }).end('moved'))
handlers.set('/cut', (_, response) => {
  response.writeHead(200, { 'content-length': 100 })
  response.write('part', () => response.destroy())
})

function addressOf(server: Server): string {
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

const TLS = new URL('../../../src/host/testdata/tls/', import.meta.url)
/** TLS targets: one certificate that the agents trust (for 127.0.0.1 and web.example), and several that they reject. */
const NAMES = ['good', 'self', 'other-names', 'common-name', 'expired', 'not-yet', 'self-other-name']
const secure = NAMES.map((name) => {
  const pem = readFileSync(new URL(`${name}.pem`, TLS))
  return createTls({ key: pem, cert: pem }, (_, response) => response.end('hello'))
})
const [trusted, unknown] = secure

suite('checks, compared with Consul', { skip }, () => {
  let ours: AgentProcess
  let theirs: AgentProcess
  let at = ''

  before(async () => {
    for (const server of [target, ...secure]) {
      await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    }
    at = addressOf(target)
    // Otherwise new output of a check with an unchanged status reaches the catalog only minutes later.
    const args = [
      '-dev',
      '-node=x',
      '-log-level=err',
      '-enable-script-checks',
      '-hcl=check_update_interval = "0s" ports { grpc_tls = -1 }',
    ]
    const env = { SSL_CERT_FILE: fileURLToPath(new URL('authority.pem', TLS)) }
    ours = await startAgentProcess(args, { env })
    theirs = await startAgentProcess(args, { command: real, env })
  })
  after(async () => {
    await Promise.all([ours?.kill(), theirs?.kill()])
    for (const server of [target, ...secure]) {
      server.closeAllConnections()
      server.close()
    }
  })

  async function register(agent: AgentProcess, definition: Record<string, unknown>): Promise<void> {
    const body = JSON.stringify({ Name: definition.ID, Interval: '1s', ...definition })
    const { status, body: text } = await agent.http('PUT', '/v1/agent/check/register', body)
    assert.equal(status, 200, text)
  }

  /** Waits until the check in the catalog satisfies the predicate. */
  async function waitForCheck(agent: AgentProcess, id: string, wanted: (check: Check) => boolean): Promise<Check> {
    const end = Date.now() + WAIT_MS
    for (let index = '0'; ;) {
      const { body, headers } = await agent.http('GET', `/v1/health/node/x?index=${index}&wait=5s`)
      const check = (JSON.parse(body) as Check[]).find(({ CheckID }) => CheckID === id)
      if (check !== undefined && wanted(check)) return check
      const who = agent === ours ? 'Proconsul' : 'Consul'
      if (Date.now() > end) assert.fail(`${who} did not reach the expected state: ${id} is ${inspect(check)}`)
      index = String(headers['x-consul-index'] ?? '0')
    }
  }

  test('every kind of target gives the same status and output', async () => {
    const http = (path: string) => ({ HTTP: `http://${at}${path}` })
    const script = (code: string) => ({ Args: ['/bin/sh', '-c', code] })
    const definitions: Record<string, Record<string, unknown>> = {
      'http-200': http('/200'),
      'http-429': http('/429'),
      'http-500': http('/500'),
      'http-301': http('/301'),
      'http-echo': {
        ...http('/echo'),
        Method: 'POST',
        Body: 'hi',
        Header: { 'X-A': ['1', '2'], Host: ['foo.example'] },
      },
      'http-big': { ...http('/big'), OutputMaxSize: 20 },
      'http-redirect': http('/redirect'),
      'http-loop': http('/loop'),
      'http-cut': http('/cut'),
      'http-slow': { ...http('/slow'), Timeout: '300ms' },
      'http-refused': { HTTP: 'http://127.0.0.1:1/x' },
      'http-nonsense': { HTTP: 'nonsense' },
      'http-ftp': { HTTP: 'ftp://127.0.0.1/' },
      'https-plain': { HTTP: `https://${at}/` },
      'https-trusted': { HTTP: `https://${addressOf(trusted!)}/` },
      'https-unknown': { HTTP: `https://${addressOf(unknown!)}/` },
      'https-unchecked': { HTTP: `https://${addressOf(unknown!)}/`, TLSSkipVerify: true },
      ...Object.fromEntries(
        NAMES.slice(2).flatMap((name, i) => {
          const { port } = secure[i + 2]!.address() as AddressInfo
          return ['127.0.0.1', 'localhost'].map((host) => [
            `https-${name}-${host}`,
            { HTTP: `https://${host}:${port}/` },
          ])
        }),
      ),
      'grpc-unknown': { GRPC: addressOf(unknown!), GRPCUseTLS: true, Timeout: '5s' },
      tcp: { TCP: at },
      'tcp-refused': { TCP: '127.0.0.1:1' },
      'tcp-nonsense': { TCP: 'nonsense' },
      'tcp-localhost': { TCP: 'localhost:1' },
      'grpc-refused': { GRPC: '127.0.0.1:1', Timeout: '500ms' },
      'script-ok': script('echo fine'),
      'script-warn': script('echo hm; exit 1'),
      'script-bad': script('echo no; exit 3'),
      'script-killed': script('echo oh; kill -9 $$'),
      'script-slow': { ...script('echo begin; sleep 100'), Timeout: '300ms' },
      'script-long': { ...script('seq 1 3000'), OutputMaxSize: 30 },
      'script-none': { Args: ['/nope/x'] },
      'script-unknown': { Args: ['no-such-command'] },
      'script-folder': { Args: ['/tmp'] },
    }
    const agents = [ours, theirs]
    for (const [ID, definition] of Object.entries(definitions)) {
      await Promise.all(agents.map((agent) => register(agent, { ID, ...definition })))
    }
    try {
      for (const ID of Object.keys(definitions)) {
        const pick = ({ Status, Output, Type }: Check) => ({
          ID,
          Status,
          Type,
          Output: Output.replace(/(current time )\S+/, '$1T'),
        })
        // A check with a short timeout can give a different result on a busy machine, so wait for its next run.
        const end = Date.now() + WAIT_MS
        for (;;) {
          const [actual, expected] = await Promise.all(
            agents.map((agent) => waitForCheck(agent, ID, ({ Output }) => Output !== '')),
          )
          if (Date.now() < end && !isDeepStrictEqual(pick(actual!), pick(expected!))) continue
          assert.deepEqual(pick(actual!), pick(expected!))
          break
        }
      }
    } finally {
      // Always deregister, or the failing checks would keep the agents busy during the other tests.
      await Promise.all(
        Object.keys(definitions).flatMap((ID) =>
          agents.map((agent) => agent.http('PUT', `/v1/agent/check/deregister/${ID}`)),
        ),
      )
    }
  })

  test('a flapping target passes and fails by the thresholds', async () => {
    const results = [200, 500, 200, 500, 500, 500, 200, 429, 200]
    const statuses = await Promise.all(
      Object.entries({ ours, theirs }).map(async ([name, agent]) => {
        const history: string[] = []
        const done = new Promise<void>((finish) => {
          let requests = 0
          handlers.set(`/flap/${name}`, async (_, response) => {
            // Records the status after the previous result.
            const { body } = await agent.http('GET', '/v1/agent/checks')
            if (requests > 0) history.push((JSON.parse(body) as Record<string, Check>).flap?.Status ?? 'gone')
            if (requests === results.length) finish()
            response.statusCode = results[requests++] ?? 200
            response.end()
          })
        })
        const HTTP = `http://${at}/flap/${name}`
        await register(agent, { ID: 'flap', HTTP, SuccessBeforePassing: 2, FailuresBeforeCritical: 3, Timeout: '10s' })
        await done
        await agent.http('PUT', '/v1/agent/check/deregister/flap')
        return history
      }),
    )
    assert.deepEqual(statuses[0], statuses[1])
    assert.deepEqual(new Set(statuses[0]), new Set(['passing', 'critical', 'warning']))
  })

  test("a service's health follows its check, and an alias check follows the service", async () => {
    for (const agent of [ours, theirs]) {
      let healthy = true
      handlers.set('/health', (_, response) => {
        response.statusCode = healthy ? 200 : 503
        response.end()
      })
      const Check = { CheckID: 'web-up', HTTP: `http://${at}/health`, Interval: '1s' }
      await agent.http('PUT', '/v1/agent/service/register', JSON.stringify({ Name: 'web', Check }))
      await agent.http(
        'PUT',
        '/v1/agent/service/register',
        JSON.stringify({ Name: 'front', Check: { CheckID: 'like-web', AliasService: 'web' } }),
      )
      for (const status of ['passing', 'critical', 'passing']) {
        healthy = status === 'passing'
        await waitForCheck(agent, 'web-up', ({ Status }) => Status === status)
        const alias = await waitForCheck(agent, 'like-web', ({ Status }) => Status === status)
        assert.match(
          alias.Output,
          healthy ? /^All checks passing\.$/ : /^Aliased check "Service 'web' check" failing: /,
        )
        assert.equal(alias.Type, 'alias')
      }
      await agent.http('PUT', '/v1/agent/service/deregister/web')
      await agent.http('PUT', '/v1/agent/service/deregister/front')
    }
  })
})
