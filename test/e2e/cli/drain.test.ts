/** `consul drain` against a dev agent, and what other commands say of a drain. */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type Consul, connect } from '../../../src/api/index.ts'
import { run } from '../../../src/cli/canned.suite.ts'
import { explainName, formatExplanation } from '../../../src/tools/doctor/name.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { startPlainResolver } from './doctor-name.suite.ts'

let agent: AgentProcess
let consul: Consul

/** @returns the exit code and all output */
async function cli(line: string): Promise<string> {
  const { code, out, err } = await run(line.split(' '), { env: { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}` } })
  return `${code} ${out}${err}`
}

async function explain(name: string): Promise<string> {
  const resolver = await startPlainResolver()
  const options = { resolvers: [resolver.address], signal: AbortSignal.timeout(60_000) }
  return formatExplanation(await explainName(consul, name, options).finally(resolver.close))
}

before(async () => {
  agent = await startAgentProcess(['-dev', '-node=a'])
  consul = connect({ address: `http://127.0.0.1:${agent.ports.http}` })
  await consul.agent.registerService({ Name: 'web' })
  await consul.catalog.register({ Node: 'b', Address: '10.0.0.2', Service: { Service: 'web' } })
  for (let reply = await consul.health.node('a'); reply.value.length === 0;)
    reply = await consul.health.node('a', { index: reply.meta.index })
})
after(() => agent.kill())

test('a drain is offered, started, explained and stopped', async () => {
  const offer = /^1 .*would register it again.*consul drain start -node=a -id=web -reason=TEXT/s
  assert.match(await cli('services deregister -node=a -id=web'), offer)
  assert.equal(await cli('drain start -node=a -id=web -reason=disk -dry-run'), '0 Would drain web on a\n')
  const started = await cli('drain start -node=a -id=web -reason=disk -author=ann -for=2h')
  const id = /^0 Started drain (\S+) of web on a until \S+Z\n$/.exec(started)![1]!
  assert.match(await cli('drain list'), new RegExp(`\n${id} +a +web +web +yes +ann +\\S+Z +\\S+Z +disk\n$`))
  assert.match(
    await cli('drain start -service=web -reason=x'),
    /^2 .*No healthy instance of "web" would remain.*-force/,
  )
  assert.match(
    await cli('maint -disable -service=web'),
    new RegExp(`stays out of service until "consul drain stop ${id}"`),
  )
  assert.match(await cli('status'), /^0 .*Services +none failing.*Drains +drained: web on a\n/s)
  assert.match(await explain('web.service.consul'), /is drained: 1\n +web on a.*; Drained by ann until \S+: disk/)
  assert.match(await cli('doctor'), new RegExp(`ADVICE +web on a is drained.*consul drain stop ${id}`, 's'))
  await cli('drain start -node=a -reason=reboot -force -for=2d')
  assert.match(await cli(`drain stop ${id.slice(0, 8)}`), /^0 Stopped drain \S+ of web on a\nWarning: node a is still/)
  assert.match(await cli('drain stop -node=a'), /^0 Stopped drain \S+ of node a\n$/)
  assert.equal((await consul.health.service('web', { passing: true })).value.length, 2)
  assert.match(await cli(`drain stop ${id}`), /^1 No drain has the ID/)
})

test("a stop by selection leaves other people's drains", async () => {
  const WEB = '-service=web -node=a'
  for (const terms of ['-reason=disk', '-reason=deployment', '-reason=test -author=ann', '-reason=x -author=bob'])
    await cli(`drain start ${WEB} ${terms}`)
  const left = async () => (await consul.drains.list()).value.map(({ Reason }) => Reason).sort()
  assert.match(await cli(`drain stop ${WEB}`), /^1 .*web on a has several drains by .* -reason/)
  assert.deepEqual(await left(), ['deployment', 'disk', 'test', 'x'])
  const stopped = await cli(`drain stop ${WEB} -reason=deployment`)
  assert.match(stopped, /^0 Stopped drain \S+ of web on a\nWarning: .*still drained/)
  assert.match(await cli(`drain stop ${WEB} -reason=deployment`), /^1 No drain has that reason/)
  assert.deepEqual(await left(), ['disk', 'test', 'x'])
  await cli(`drain stop ${WEB}`)
  assert.match(await cli(`drain stop ${WEB}`), /^1 No drain of yours matches. web on a is drained by (ann|bob) /)
  await cli(`drain stop ${WEB} -author=bob`)
  assert.deepEqual(await left(), ['test'])
  await cli(`drain stop ${WEB} -all`)
  assert.deepEqual(await left(), [])
})

test('a stop by selection names the instances that others have drained', async () => {
  await cli('drain start -service=web -node=a -reason=mine')
  await cli('drain start -service=web -node=b -reason=disk -author=bob -force')
  assert.match(await cli('drain stop -service=web'), /^0 Stopped .* on a\nWarning: web on b is still drained/)
  await cli('drain stop -service=web -all')
})

test('a second start does not shorten a drain, and says so', async () => {
  const start = (flag = '') => cli(`drain start -service=web -node=a -reason=deployment ${flag}`.trim())
  assert.doesNotMatch(await start('-for=1d'), /Warning/)
  assert.match(await start('-for=1h30m'), /^0 Started .*\nWarning: .* still lasts until \S+Z\. To shorten it, stop it/)
  assert.doesNotMatch(await start(), /Warning/)
  assert.match(await start('-for=15m'), /^0 Started drain \S+ of web on a\nWarning: .* until it is stopped/)
  await cli('drain stop -service=web -all')
})

test('a selection that is empty, misspelled or matches nothing drains nothing', async () => {
  assert.match(await cli('drain start -node=a -service= -reason=x'), /^1 -service needs a value/)
  assert.match(await cli('drain start -service=wbe -reason=x'), /^1 .*No instance or node in the catalog matches/)
  const { status, body } = await agent.http('POST', '/v1/drains', '{"Node":"a","Service":"web","Reason":"x"}')
  assert.match(`${status} ${body}`, /^400 .*unknown field "Service"/)
  assert.deepEqual((await consul.drains.list()).value, [])
})

test('an invalid filter of the history is a bad request', async () => {
  for (const filter of ['Type ==', 'Drained == yes']) {
    const { status, body } = await agent.http('GET', `/v1/history?filter=${encodeURIComponent(filter)}`)
    assert.match(`${status} ${body}`, /^400 Failed to create boolean expression evaluator/)
  }
})
