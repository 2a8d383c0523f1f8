/** Uses strace to check which disk writes a put causes, and when. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { startAgentProcess } from '../../support/process.ts'

const PUTS = 5

test('a put is a single disk write, which is durable before the response', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-write-'))
  const agent = await startAgentProcess([
    '-server',
    '-bootstrap',
    '-bind=127.0.0.1',
    `-data-dir=${join(folder, 'data')}`,
  ])
  try {
    const put = async (n: number) => assert.equal((await agent.http('PUT', '/v1/kv/a', `value ${n}`)).status, 200)
    await put(0)
    const trace = join(folder, 'trace')
    const calls = 'trace=pwrite64,pwritev,fsync,fdatasync,write,writev,sendto,sendmsg'
    const tracer = spawn(
      'strace',
      ['-f', '-y', '-s', '4000', '-e', calls, '-o', trace, '-p', String(agent.child.pid)],
      {
        stdio: ['ignore', 'ignore', 'pipe'],
      },
    )
    if (!(await attached(tracer))) return t.skip('needs strace, and permission to trace processes')
    for (let n = 1; n <= PUTS; n++) await put(n)
    tracer.kill('SIGINT')
    await once(tracer, 'close')

    // Other log entries may be interleaved, each with its own write.
    const lines = readFileSync(trace, 'utf8').split('\n')
    const find = (what: RegExp, from = 0) => lines.findIndex((line, at) => at >= from && what.test(line))
    for (let n = 1; n <= PUTS; n++) {
      const written = find(new RegExp(`pwrite64\\(.*raft/log/\\d+\\.log>.*value ${n}"?`))
      assert.ok(written >= 0, `value ${n} was not written`)
      const responded = find(/HTTP\/1\.1 200 OK/, written)
      const done = find(/= \d+$/, written)
      assert.ok(done <= responded, 'the response preceded the write')
      if (n > 1) continue
      const between = lines.slice(written, responded)
      assert.ok(!between.some((line) => /f(data)?sync\(.*raft\/log\//.test(line)), 'unexpected extra fsync')
    }
    const writes = lines.filter((line) => /pwrite64\(.*raft\/log\//.test(line)).length
    assert.ok(writes <= PUTS + 3, `${writes} writes for ${PUTS} puts`)
    const flags = execFileSync('cat', [`/proc/${agent.child.pid}/fdinfo/${fdOf(lines)}`], { encoding: 'utf8' })
    // O_DSYNC
    assert.ok((Number.parseInt(/flags:\s*(\d+)/.exec(flags)![1]!, 8) & 0o10000) !== 0, flags)
  } finally {
    await agent.kill()
    rmSync(folder, { recursive: true, force: true })
  }
})

function fdOf(lines: string[]): string {
  return /pwrite64\((\d+)<[^>]*raft\/log\//.exec(lines.find((line) => /pwrite64\(.*raft\/log\//.test(line))!)![1]!
}

/** Resolves to false if strace exits or is not installed. */
async function attached(tracer: ChildProcess): Promise<boolean> {
  const failed = Promise.race([once(tracer, 'error'), once(tracer, 'exit')]).then(() => false)
  const ready = once(tracer.stderr!, 'data').then(([text]) => /attached/.test(String(text)))
  return Promise.race([failed, ready])
}
