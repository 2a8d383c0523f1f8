/**
 * A server whose state nears the memory limit rejects writes that grow it, keeps serving, and recovers when data is
 * deleted.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir, totalmem } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { type AgentProcess, freePorts, type HttpResult, ROOT, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const until = makeUntil(120_000)
const REFUSED = /^the leader is near its memory limit and refuses writes that grow the state/
const MB = 1 << 20

function tempFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-memory-'))
  t.after(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
  return folder
}

async function gauge(agent: AgentProcess, name: string): Promise<number> {
  const { body } = await agent.http('GET', '/v1/agent/metrics?format=prometheus')
  return Number(new RegExp(`^consul_runtime_${name} (.*)$`, 'm').exec(body)?.[1])
}

const TELEMETRY = '-hcl=telemetry { prometheus_retention_time = "1m", disable_hostname = true }'
const SERVER = [...['-server', '-bootstrap', '-bind=127.0.0.1', '-node=s1'], TELEMETRY]

/** @returns the first response that is not 200 */
async function fill(write: (n: number) => Promise<HttpResult>, limit: number): Promise<HttpResult> {
  let next = 0
  let refusal: HttpResult | undefined
  const writer = async () => {
    while (refusal === undefined && next < limit) {
      const response = await write(next++)
      if (response.status !== 200) refusal ??= response
    }
  }
  await Promise.all(Array.from({ length: 8 }, writer))
  assert.ok(refusal, 'no write was refused')
  return refusal
}

test('KV data near proconsul.memory_limit_mb', { timeout: 400_000 }, async (t) => {
  const folder = tempFolder(t)
  const config = join(folder, 'limit.hcl')
  const setLimit = (mb: number) => writeFileSync(config, `proconsul { memory_limit_mb = ${mb} }`)
  setLimit(0)
  const agent = await startAgentProcess([...SERVER, `-data-dir=${folder}/data`, `-config-file=${config}`])
  const put = (key: string, value: string) => agent.http('PUT', `/v1/kv/${key}`, value)
  try {
    await t.test('the limits follow the machine and its cgroup', async () => {
      const share = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY) * 0.75
      assert.equal(await gauge(agent, 'memory_limit_bytes'), Math.floor(share))
      assert.ok(Math.abs((await gauge(agent, 'heap_limit_bytes')) - share) < 64 * MB)
    })

    await t.test('new keys are refused, and reads are served', async () => {
      setLimit(250)
      assert.equal((await agent.http('PUT', '/v1/agent/reload')).status, 200)
      assert.equal(await gauge(agent, 'memory_limit_bytes'), 250 * MB)
      const value = 'x'.repeat(40_000)
      const refusal = await fill((n) => put(`big/${n}`, value), 40_000)
      assert.equal(refusal.status, 500)
      assert.match(refusal.body, REFUSED)
      await agent.printed(/memory is full.*limit_mb=250/)
      await agent.printed(/limit=proconsul.memory_limit_mb/)
      assert.equal((await agent.http('GET', '/v1/kv/big/0?raw')).body, value)
    })

    await t.test('writes are accepted again after the keys are deleted', async () => {
      assert.equal((await agent.http('DELETE', '/v1/kv/big/?recurse')).status, 200)
      await until('memory is free', async () => (await gauge(agent, 'memory_utilization')) < 0.6)
      assert.equal((await put('small', 'x')).status, 200)
    })
  } finally {
    await agent.kill()
  }
})

test("a catalog that would outgrow V8's heap does not abort the server", { timeout: 400_000 }, async (t) => {
  const folder = tempFolder(t)
  const command = join(folder, 'small-heap')
  const node = `"${process.execPath}" --max-semi-space-size=1 --max-old-space-size=160`
  writeFileSync(command, `#!/bin/sh\nexec ${node} "${ROOT}/src/main/main.ts" "$@"\n`, { mode: 0o755 })
  const agent = await startAgentProcess([...SERVER, `-data-dir=${folder}/data`], { command })
  const register = (n: number, Status = 'passing') => {
    const Check = { CheckID: 'c', Name: 'c', Status, Output: String(n).padEnd(50_000, 'x') }
    return agent.http('PUT', '/v1/catalog/register', JSON.stringify({ Node: `n${n}`, Address: '127.0.0.1', Check }))
  }
  try {
    assert.match((await fill(register, 10_000)).body, REFUSED)
    assert.equal((await agent.http('GET', '/v1/health/node/n0')).status, 200)
    assert.equal((await agent.http('PUT', '/v1/catalog/deregister', '{"Node":"n0"}')).status, 200)
  } finally {
    await agent.kill()
  }
})

test('the log that is retained for followers is dropped before a write is refused', { timeout: 400_000 }, async (t) => {
  const folder = tempFolder(t)
  const ports = [await freePorts(), await freePorts()]
  const agents = await Promise.all(
    ports.map((agentPorts, n) =>
      startAgentProcess(
        [
          ...['-server', '-bootstrap-expect=2', '-bind=127.0.0.1', `-node=s${n}`, `-data-dir=${folder}/${n}`],
          ...[`-retry-join=127.0.0.1:${ports[1 - n]!.serfLan}`, '-retry-interval=500ms', TELEMETRY],
          '-hcl=proconsul { memory_limit_mb = 200 }',
        ],
        { ports: agentPorts },
      ),
    ),
  )
  const put = (key: string, value: string) => agents[0]!.http('PUT', `/v1/kv/${key}`, value)
  try {
    // One key, so that only the log grows.
    const value = 'x'.repeat(400_000)
    await until('there is a leader', async () => (await put('same', value)).status === 200)
    // Twice the limit in all.
    for (let round = 0; round < 125; round++) {
      const responses = await Promise.all(Array.from({ length: 8 }, () => put('same', value)))
      for (const { status, body } of [...responses, await put(`new/${round}`, 'x')]) assert.equal(status, 200, body)
    }
    for (const agent of agents) assert.doesNotMatch(agent.output(), /memory is full/)
  } finally {
    await Promise.all(agents.map((agent) => agent.kill()))
  }
})
