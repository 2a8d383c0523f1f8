/** Commands that read Consul in bulk leave room for an application's lookups, and take Consul's settings into account. */
import assert from 'node:assert/strict'
import { Resolver } from 'node:dns/promises'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type AgentProcess, runCommand, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { FAST, instance } from '../../support/rehearsal.ts'

const command = process.env.REAL_CONSUL_1_16
const LOOKUP_INTERVAL_MS = 100
const RPC_LIMIT = 'limits { rpc_rate = 25 rpc_max_burst = 25 }'

function folder(t: TestContext): string {
  const path = mkdtempSync(join(tmpdir(), 'proconsul-limits-'))
  t.after(() => rmSync(path, { recursive: true, force: true }))
  return path
}

async function put(agent: AgentProcess, path: string, body: unknown, method = 'PUT'): Promise<void> {
  const reply = await agent.http(method, `/v1/${path}`, JSON.stringify(body))
  if (reply.status === 429) return sleep(500).then(() => put(agent, path, body, method))
  assert.equal(reply.status, 200, reply.body)
}

/** A server with a few services. @param reloaded configuration that `/v1/agent/self` does not show */
async function startServer(t: TestContext, hcl = '', reloaded = ''): Promise<AgentProcess> {
  const file = join(folder(t), 'agent.hcl')
  writeFileSync(file, hcl)
  const server = await startAgentProcess(['-dev', '-node=x', `-config-file=${file}`], { command })
  t.after(() => server.kill())
  for (let n = 1; n <= 8; n++) await put(server, 'catalog/register', instance(n, `s${n}`))
  writeFileSync(file, `${hcl}\n${reloaded}`)
  await put(server, 'agent/reload', undefined)
  return server
}

async function startClient(t: TestContext, server: AgentProcess, hcl = ''): Promise<AgentProcess> {
  const args = ['-node=c', `-data-dir=${folder(t)}`, `-retry-join=127.0.0.1:${server.ports.serfLan}`, `-hcl=${hcl}`]
  const client = await startAgentProcess(args, { command })
  t.after(() => client.kill())
  return client
}

/** The burst of `request_limits` is ten times the rate, which would cover a whole rehearsal of this small state. */
async function useUpBurst(server: AgentProcess): Promise<void> {
  for (let status = 200; status === 200;) ({ status } = await server.http('GET', '/v1/catalog/nodes?stale'))
}

const run = (agent: AgentProcess, args: string[], ...rest: string[]) =>
  runCommand([...args, `-http-addr=127.0.0.1:${agent.ports.http}`, ...rest])

/** Runs commands while an application looks up a service ten times a second. @returns the lookups that failed */
async function failedLookups(t: TestContext, agent: AgentProcess, commands: () => Promise<void>): Promise<number> {
  // The set-up has used a part of the burst.
  await sleep(1000)
  const resolver = new Resolver({ tries: 1, timeout: 5000 })
  resolver.setServers([`127.0.0.1:${agent.ports.dns}`])
  const lookups: Promise<unknown>[] = []
  const timer = setInterval(
    () => lookups.push(resolver.resolve4('s1.service.consul').catch(() => 'failed')),
    LOOKUP_INTERVAL_MS,
  )
  await commands().finally(() => clearInterval(timer))
  const failed = (await Promise.all(lookups)).filter((result) => result === 'failed').length
  t.diagnostic(`${failed} of ${lookups.length} lookups failed`)
  assert.ok(lookups.length > 0)
  return failed
}

async function succeeds(agent: AgentProcess, args: string[], ...rest: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(agent, args, ...rest)
  assert.equal(code, 0, stdout + stderr)
  return stdout
}

const rehearsal = (agent: AgentProcess) => async () => void (await succeeds(agent, ['migrate', 'rehearse']))

suite('reading Consul 1.16.4 in bulk', { skip: NO_CONSUL_1_16, timeout: 600_000 }, () => {
  test("no lookup fails under a client agent's rpc_rate", async (t) => {
    const client = await startClient(t, await startServer(t), RPC_LIMIT)
    assert.equal(await failedLookups(t, client, rehearsal(client)), 0)
  })

  test("no lookup fails under a server's request_limits", async (t) => {
    const server = await startServer(t, 'limits { request_limits { mode = "enforcing" read_rate = 20 } }')
    await useUpBurst(server)
    assert.equal(await failedLookups(t, server, async () => void (await succeeds(server, FAST))), 0)
  })

  test('under a limit that was reloaded, a lookup fails only until the first refusal', async (t) => {
    const server = await startServer(t, '', RPC_LIMIT)
    assert.ok((await failedLookups(t, server, rehearsal(server))) <= 2)
  })

  test("through a client agent, which hides a server's request_limits, a lookup fails only until the first delays", async (t) => {
    const server = await startServer(t, 'limits { request_limits { mode = "enforcing" read_rate = 25 } }')
    const client = await startClient(t, server)
    const commands = async () => {
      // After a pause, Consul may grant the whole burst again.
      await useUpBurst(server)
      await succeeds(client, FAST)
    }
    assert.ok((await failedLookups(t, client, commands)) <= 2)
  })

  test('export and migrate check make no lookup fail, and keep to the limit on connections', async (t) => {
    const server = await startServer(t, 'limits { rpc_rate = 25 rpc_max_burst = 15 http_max_conns_per_client = 4 }')
    const commands = async () => {
      await succeeds(server, ['export'], join(folder(t), 'set'))
      await succeeds(server, ['migrate', 'check'])
    }
    assert.equal(await failedLookups(t, server, commands), 0)
  })

  test('export outlasts limits that it cannot read', async (t) => {
    const server = await startServer(t, '', 'limits { rpc_rate = 10 rpc_max_burst = 5 http_max_conns_per_client = 4 }')
    await succeeds(server, ['export'], join(folder(t), 'set'))
  })

  test('the settings of DNS cause no difference', async (t) => {
    const server = await startServer(
      t,
      `domain = "example" alt_domain = "other" translate_wan_addrs = true discovery_max_stale = "5s"
       dns_config { enable_truncate = true disable_compression = true only_passing = true use_cache = true
         udp_answer_limit = 1 node_ttl = "7s" service_ttl { "s*" = "3s" } soa { min_ttl = 9 } }`,
    )
    const NodeMeta = Object.fromEntries(Array.from({ length: 60 }, (_, n) => [`k${n}`, 'v'.repeat(240)]))
    for (let n = 10; n < 16; n++) await put(server, 'catalog/register', { ...instance(n, 'large'), NodeMeta })
    for (let n = 0; n < 400; n++) {
      const Service = { Service: 'long', ID: `${n}`, Address: `${`${'a'.repeat(60)}.`.repeat(3)}n${n}`, Port: 80 }
      await put(server, 'catalog/register', { Node: 'host', Address: '10.0.1.1', Service })
    }
    await put(server, 'query', { Name: 'q', Service: { Service: 's1' } }, 'POST')
    const resolver = new Resolver()
    resolver.setServers([`127.0.0.1:${server.ports.dns}`])
    await resolver.resolveSrv('q.query.example')
    await put(server, 'catalog/register', instance(9, 's1'))
    await succeeds(server, FAST)
  })

  test('a blocked endpoint is not checked', async (t) => {
    const server = await startServer(t, 'http_config { block_endpoints = ["/v1/query/"] }')
    await put(server, 'query', { Name: 'q', Service: { Service: 's1' } }, 'POST')
    const { stdout } = await run(server, FAST)
    assert.match(stdout, /incomplete.*block_endpoints/s)
    assert.doesNotMatch(stdout, /CRITICAL/)
  })

  test('a log may have the requests of our own commands', async (t) => {
    const server = await startServer(t)
    for (const args of [['migrate', 'check'], FAST, ['status'], ['doctor']]) await run(server, args)
    await succeeds(server, ['export'], join(folder(t), 'set'))
    const log = join(folder(t), 'log')
    writeFileSync(log, server.output())
    assert.match(await succeeds(server, FAST, `-log=${log}`), /lacks the kind of config entry/)
  })
})
