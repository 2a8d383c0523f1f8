/** Keeps what differs between operating systems in src/host/process/platform. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const SRC = resolve(import.meta.dirname, '../../src')

const RULES: [use: string, pattern: RegExp, exceptions?: string[]][] = [
  // The name of a code cache contains the platform.
  ['the flags in os.ts', /process\.platform|import \{[^}]*\bplatform\b[^}]*\} from 'node:os'/, ['main/built/names.ts']],
  ['a Command with `shell`', /['"`]\/bin\/sh|['"`]cmd(\.exe)?['"`], *\[/],
  ['killTree', /\bkill\([^)]*-\s*(\w+\.)?pid/],
  // Orphans are reaped only by PID 1 on Linux.
  ['onSignals', /process\.(on|once)\(('SIG|signal\b)/, ['host/process/reap.ts']],
  ['rename from files.ts', /import \{[^}]*\brename\b[^}]*\} from 'node:fs\/promises'/],
]

const sources = globSync('**/*.ts', { cwd: SRC })
  .filter((file) => !/\.(test|suite|testing)\.ts$|^host\/process\/platform\//.test(file))
  .map((file) => ({ file, text: readFileSync(join(SRC, file), 'utf8') }))

for (const [use, pattern, exceptions = []] of RULES) {
  test(`outside the platform module, code uses ${use}`, () => {
    assert.ok(sources.length > 100)
    const offenders = sources.filter(({ file, text }) => !exceptions.includes(file) && pattern.test(text))
    assert.deepEqual(
      offenders.map(({ file }) => file),
      [],
    )
  })
}
