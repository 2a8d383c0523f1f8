/** Runs `examples/node-service`, with its own policies, through a frozen agent, a restart and a new Raft leader. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/api/index.ts'
import { freePorts, ROOT } from '../../support/process.ts'
import { MANAGEMENT, type SecuredAgent, secured } from '../../support/secured.ts'
import { makeUntil } from '../../support/until.ts'

const EXAMPLE = join(ROOT, 'examples/node-service')
const urlOf = ({ ports }: SecuredAgent) => `http://127.0.0.1:${ports.http}`

test('the example service survives a frozen agent, its restart, and the crash of the leading server', async (t) => {
  const cluster = secured()
  const exits: (() => void)[] = []
  t.after(async () => {
    for (const exit of exits) exit()
    await cluster.stop()
  })
  const servers: SecuredAgent[] = []
  for (const name of ['server-1', 'server-2', 'server-3']) {
    servers.push(await cluster.start({ kind: 'ours', name, server: true, expect: 3, lan: servers.slice(0, 1) }))
  }
  const client = { kind: 'ours', name: 'client-1', lan: servers } as const
  const agent = await cluster.start(client)
  const consul = connect({ addresses: servers.map(urlOf), token: MANAGEMENT })
  let output = ''
  const until = makeUntil(90_000, () => output)
  await until('all are healthy', async () => (await consul.health.state('passing')).value.length === 4)

  const tokens: Record<string, string> = {}
  for (const Name of ['store', 'worker']) {
    await consul.acl.policies.create({ Name, Rules: readFileSync(join(EXAMPLE, `${Name}-policy.hcl`), 'utf8') })
    const { SecretID: token } = await consul.acl.tokens.create({ Policies: [{ Name }] })
    for (const server of servers) {
      const path = '/v1/acl/token/self?stale'
      await until('the token is replicated', async () => Boolean(await server.must('GET', path, undefined, token)))
    }
    tokens[Name] = token
  }

  function start(name: string, argument: string) {
    const env = { CONSUL_HTTP_ADDR: urlOf(agent), CONSUL_HTTP_TOKEN: tokens[name] }
    const child = spawn(process.execPath, ['-C', 'proconsul-source', join(EXAMPLE, `${name}.ts`), argument], { env })
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data))
    exits.push(() => child.kill('SIGKILL'))
    const closed = once(child, 'close')
    return async function stop(): Promise<void> {
      child.kill()
      assert.deepEqual(await closed, [0, null], output)
    }
  }

  /** Resolves once the pattern is printed after this call. */
  function printed(pattern: RegExp): Promise<void> {
    const from = output.length
    return until(String(pattern), async () => pattern.test(output.slice(from)))
  }

  const instances = async (name: string) => (await consul.health.service(name, { passing: true })).value.length

  /** All are registered and healthy, and a new term reaches the store. */
  async function works(): Promise<void> {
    await until('all instances pass', async () => (await instances('store')) + (await instances('worker')) === 3)
    let ended = 0
    await until('the term has ended', async () => {
      const { Session = '', ModifyIndex } = (await consul.kv.get('service/worker/leader')).value!
      if (Session !== '') await consul.session.destroy(Session)
      ended = ModifyIndex
      return Session !== ''
    })
    const accepted = () => Array.from(output.matchAll(/accepting writes with token (\d+)/g), ([, n]) => Number(n))
    await until('the next leader writes', async () => accepted().some((token) => token > ended))
  }

  const stopStore = start('store', String((await freePorts()).http))
  const stopWorkers = [start('worker', 'a'), start('worker', 'b')]
  await printed(/accepting writes/)

  agent.agent.child.kill('SIGSTOP')
  await printed(/store: heartbeat failed: TimeoutError/).finally(() => agent.agent.child.kill('SIGCONT'))
  await works()

  await Promise.all([printed(/discovery failed/), agent.agent.kill('SIGKILL')])
  await cluster.start({ ...client, after: agent })
  await works()

  const leader = await consul.status.leader()
  await servers.find(({ ports }) => leader.endsWith(`:${ports.server}`))!.agent.kill('SIGKILL')
  await works()

  // Discovery is still live: the writes move to a second store on the same agent.
  const { http: port } = await freePorts()
  const stopSecond = start('store', String(port))
  await printed(new RegExp(`store is at .*:${port}`))
  await stopStore()
  await works()
  for (const stop of [...stopWorkers, stopSecond]) await stop()
})
