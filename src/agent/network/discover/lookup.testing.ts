/** Runs lookups against loopback mocks: with a home directory of their own, and with waits that take no time. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { TestContext } from 'node:test'
import { type LogRecord, makeLog } from '../../../base/logging/log.ts'
import { nodeHost } from '../../../host/node.ts'
import { lookUp } from './lookup.ts'
import type { DiscoverHost } from './provider.ts'

/** Longer waits are the lookup's deadline, which only `expire` ends. */
const WAIT_MS_MAX = 100_000
const METADATA_PATH = /\d\/(?:computeMetadata|metadata|msi|latest)\//

export function lookupFixture(t: TestContext, defaults: Record<string, string> = {}) {
  const home = mkdtempSync(join(tmpdir(), 'proconsul-discover-'))
  t.after(() => rmSync(home, { recursive: true, force: true }))
  const records: LogRecord[] = []
  const log = makeLog(
    'agent',
    (record) => records.push(record),
    () => 'debug',
  )
  const real = nodeHost(log)
  const waits: number[] = []
  const stopping = new AbortController()
  let expire = () => {}
  const host: DiscoverHost = {
    ...real,
    now: () => 0,
    wake(at, run) {
      if (at > WAIT_MS_MAX) expire = run
      else {
        waits.push(at)
        setImmediate(run)
      }
      return () => {}
    },
    fetch(request) {
      assert.equal(new URL(request.url).hostname, '127.0.0.1', 'tests reach only their own mocks')
      assert.equal(request.noProxy === true, METADATA_PATH.test(request.url), 'only metadata services bypass proxies')
      // A timeout on a busy machine would add a retry to the requests that tests count.
      return real.fetch!({ ...request, timeoutMs: WAIT_MS_MAX })
    },
  }
  const find = async (source: string, env: Record<string, string> = {}) =>
    (await lookUp(source, { host, log, env: { HOME: home, ...defaults, ...env }, signal: stopping.signal })).sort()
  return {
    home,
    records,
    waits,
    find,
    expire: () => expire(),
    stop: () => stopping.abort(),
    /** @returns the error message of a lookup that must fail */
    failure: (source: string, env?: Record<string, string>) =>
      find(source, env).then(
        (found) => assert.fail(`found ${found}`),
        (error: Error) => error.message,
      ),
    /** Writes a file below the home directory. @returns its path */
    write(name: string, content: unknown): string {
      const path = join(home, name)
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content), { mode: 0o700 })
      return path
    },
  }
}
