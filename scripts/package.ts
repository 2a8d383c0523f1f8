/**
 * `npm run package`: builds the self-contained executable into packages/, with the licences of everything in it and
 * SHA-256 sums. Without arguments it builds the zip file for this platform. Arguments select platforms (`linux_arm64`)
 * and package kinds (`zip`, `deb`, `image`); `--all` builds every kind for every platform. `--out=FOLDER` writes to
 * that folder instead of packages/.
 */
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { KINDS } from './package/kinds.ts'
import { licences } from './package/licences.ts'
import { isInstalled, MANIFEST, PLATFORMS, ROOT } from './package/platforms.ts'
import { buildAssets, buildProgram } from './package/program.ts'

const { values, positionals } = parseArgs({
  options: { all: { type: 'boolean', default: false }, out: { type: 'string' } },
  allowPositionals: true,
})
const { all } = values
const OUT = resolve(values.out ?? join(ROOT, 'packages'))
const unknown = positionals.filter((word) => ![...PLATFORMS, ...KINDS].some(({ name }) => name === word))
const platforms = selected(PLATFORMS, PLATFORMS.filter(isInstalled))
const kinds = selected(KINDS, KINDS.slice(0, 1))
const wanted = platforms.filter((platform) => kinds.some((kind) => kind.isFor(platform)))
if (unknown.length > 0 || wanted.length === 0) {
  const names = [...PLATFORMS, ...KINDS].map(({ name }) => name)
  console.error(
    `${unknown[0] ?? 'this'} cannot be packaged: choose platforms and kinds from ${names.join(', ')}, or pass --all`,
  )
  process.exit(1)
}

const missingTool = kinds.map((kind) => kind.lacks?.()).find((message) => message !== undefined)
if (missingTool !== undefined) {
  console.error(missingTool)
  process.exit(1)
}

const work = mkdtempSync(join(tmpdir(), 'proconsul-package-'))
try {
  if (values.out === undefined) rmSync(OUT, { recursive: true, force: true })
  mkdirSync(OUT, { recursive: true })
  const parts = await buildAssets(work)
  const files = [`proconsul_${MANIFEST.version}_LICENCES.txt`]
  writeFileSync(join(OUT, files[0]!), await licences())
  for (const platform of wanted) {
    const program = buildProgram(platform, parts, work)
    for (const kind of kinds.filter((each) => each.isFor(platform))) {
      const file = await kind.pack(platform, program, OUT)
      files.push(file)
      console.log(join(values.out ?? 'packages', file))
    }
  }
  const sums = files.map((file) => `${sumOf(join(OUT, file))}  ${file}\n`)
  writeFileSync(join(OUT, `proconsul_${MANIFEST.version}_SHA256SUMS`), sums.join(''))
} finally {
  rmSync(work, { recursive: true, force: true })
}

function sumOf(path: string): string {
  return createHash('sha256').update(readFileSync(path)).digest('hex')
}

/** @returns the entries named in the arguments, or else the defaults */
function selected<T extends { name: string }>(list: readonly T[], defaults: readonly T[]): readonly T[] {
  const found = list.filter(({ name }) => positionals.includes(name))
  if (found.length > 0) return found
  return all ? list : defaults
}
