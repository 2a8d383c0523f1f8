/** SIGUSR1, which operators send to all processes named `consul`, neither ends a command nor opens Node's inspector. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { after, before, suite, test } from 'node:test'
import { helperCommand } from '../../../src/host/process/helper-process.ts'
import { type AgentProcess, CONSUL, freePorts, startAgentProcess } from '../../support/process.ts'

const SIGUSR1_BIT = 1n << 9n
const ON_LINUX = { skip: process.platform !== 'linux' && 'needs Linux' }

/** @returns the output so far, and a function that waits for more */
function capture(child: ChildProcess) {
  const output = { text: '' }
  const closed = once(child, 'close')
  for (const stream of [child.stdout!, child.stderr!]) {
    stream.on('data', (chunk) => {
      output.text += chunk
      child.emit('output')
    })
  }
  async function printed(pattern: RegExp): Promise<void> {
    while (!pattern.test(output.text))
      await Promise.race([once(child, 'output'), closed.then(() => assert.match(output.text, pattern))])
  }
  return { output, closed, printed }
}

suite('SIGUSR1', ON_LINUX, () => {
  let agent: AgentProcess
  before(async () => {
    agent = await startAgentProcess(['-dev'])
  })
  after(() => agent?.kill())

  const start = (args: string[]) =>
    spawn(CONSUL, args, { env: { ...process.env, CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}` } })
  const SHOW_SIGNALS = 'exec grep -E "^Sig(Blk|Ign)" /proc/self/status'

  const commands: Record<string, () => Promise<string[]>> = {
    lock: async () => ['lock', 'signalled', 'echo started; exec sleep 600'],
    watch: async () => ['watch', '-type=key', '-key=signalled', 'echo started'],
    monitor: async () => ['monitor', '-log-level=trace'],
    'connect proxy': async () => ['connect', 'proxy', '-service=web', `-upstream=db:${(await freePorts()).http}`],
  }
  for (const [name, argsOf] of Object.entries(commands)) {
    test(`is ignored by ${name}`, async (t) => {
      const child = start(await argsOf())
      t.after(() => child.kill('SIGKILL'))
      const { output, closed, printed } = capture(child)
      // Gives `monitor` something to print.
      const requests = setInterval(() => void agent.http('GET', '/v1/status/leader'), 50)
      await printed(/./).finally(() => clearInterval(requests))
      child.kill('SIGUSR1')
      // Node.js would start its inspector at once, on another thread.
      for (let i = 0; i < 20; i++) await agent.http('PUT', '/v1/kv/other', 'x')
      child.kill('SIGTERM')
      const [, signal] = await closed
      assert.notEqual(signal, 'SIGUSR1')
      assert.doesNotMatch(output.text, /debugger|inspector/i)
    })
  }

  test("is neither blocked nor ignored in a user's program", async () => {
    const { output, closed } = capture(start(['lock', 'masks', SHOW_SIGNALS]))
    await closed
    const masks = [...output.text.matchAll(/^Sig\w+:\s+(\w+)$/gm)].map(([, mask]) => BigInt(`0x${mask}`) & SIGUSR1_BIT)
    assert.deepEqual(masks, [0n, 0n], output.text)
  })

  test('opens no inspector in a helper process', () => {
    assert.ok(helperCommand('helper', import.meta.url)[1].includes('--inspect-port=[ff02::1]:0'))
  })
})
