/** Keeps delays that users can influence away from the platform's timers, which fail beyond 24.8 days. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const SRC = resolve(import.meta.dirname, '../../src')
const CONSTANT = /^([A-Z][A-Z_]*|[\d_]+)$/

const ALLOWED = {
  'base/time/timers.ts': 'the replacement',
  'host/http-client/exchange.ts': 'a fixed list of delays',
  'host/http-server/connections.ts': 'sweeps at least once per SWEEP_INTERVAL_MS',
  'host/otlp-transport.ts': 'at most RETRY_DELAY_MS',
  'host/process/platform/files.ts': 'a fixed list of delays',
  'host/process/platform/process-tree.ts': 'at most POLL_INTERVAL_MS',
  'host/process/watchdog.ts': 'SILENCE_MS_MAX, or no timer at all',
}

/** The arguments of the call whose first one starts at `from`. */
function argumentsAt(text: string, from: number): string[] {
  const found = ['']
  for (let at = from, depth = 0; depth > 0 || text[at] !== ')'; at++) {
    const char = text[at] ?? assert.fail('unbalanced brackets')
    depth += Number('([{'.includes(char)) - Number(')]}'.includes(char))
    if (char === ',' && depth === 0) found.push('')
    else found[found.length - 1] += char
  }
  return found.map((each) => each.trim())
}

/** The delays that a file passes to the platform's timers. */
function nativeDelays(source: string): string[] {
  const text = source.replaceAll(/\/\*\*[\s\S]*?\*\/|(?<=\s)\/\/ .*/g, '')
  const replacesTimeout = /import \{[^}]*\bsetTimeout\b[^}]*\} from '[./a-z]*\/timers\.ts'/.test(text)
  const promised = /\bsetTimeout(?: as (\w+))?[^}]*\} from 'node:timers\/promises'/.exec(text)
  const positions = { setInterval: 1, 'AbortSignal.timeout': 0, ...(!replacesTimeout && { setTimeout: 1 }) }
  return Object.entries({ ...positions, ...(promised && { [promised[1] ?? 'setTimeout']: 0 }) }).flatMap(
    ([name, position]) =>
      Array.from(
        text.matchAll(new RegExp(`\\b${name}\\(`, 'g')),
        (call) => argumentsAt(text, call.index + call[0].length)[position] ?? '0',
      ),
  )
}

test('a delay that is not a constant goes through base/time/timers.ts', () => {
  const found = globSync('**/*.ts', { cwd: SRC })
    .filter((file) => !/\.(test|suite|testing)\.ts$|\/testdata\//.test(file))
    .filter((file) => nativeDelays(readFileSync(join(SRC, file), 'utf8')).some((delay) => !CONSTANT.test(delay)))
  assert.deepEqual(found.sort(), Object.keys(ALLOWED))
})
