/**
 * `npm run package`: the command as one file that needs nothing else, in packages/, with the licences of all that is in it and
 * the SHA-256 sums beside it.
 * Without arguments it makes the zip file of this platform. Arguments name platforms (`linux_arm64`) and kinds of package
 * (`zip`, `deb`, `image`); `--all` makes every kind for every platform. `--out=FOLDER` writes to that folder, and leaves
 * packages/ alone.
 */
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { KINDS } from './package/kinds.ts'
import { licences } from './package/licences.ts'
import { isHere, MANIFEST, PLATFORMS, ROOT } from './package/platforms.ts'
import { buildParts, buildProgram } from './package/program.ts'

const { values, positionals: asked } = parseArgs({
  options: { all: { type: 'boolean', default: false }, out: { type: 'string' } },
  allowPositionals: true,
})
const { all } = values
const OUT = resolve(values.out ?? join(ROOT, 'packages'))
const unknown = asked.filter((word) => ![...PLATFORMS, ...KINDS].some(({ name }) => name === word))
const platforms = named(PLATFORMS, PLATFORMS.filter(isHere))
const kinds = named(KINDS, KINDS.slice(0, 1))
const wanted = platforms.filter((platform) => kinds.some((kind) => kind.isFor(platform)))
if (unknown.length > 0 || wanted.length === 0) {
  const names = [...PLATFORMS, ...KINDS].map(({ name }) => name)
  console.error(`${unknown[0] ?? 'this'} cannot be packed: name platforms and kinds of ${names.join(', ')}, or --all`)
  process.exit(1)
}

const lacking = kinds.map((kind) => kind.lacks?.()).find((sentence) => sentence !== undefined)
if (lacking !== undefined) {
  console.error(lacking)
  process.exit(1)
}

const work = mkdtempSync(join(tmpdir(), 'proconsul-package-'))
try {
  if (values.out === undefined) rmSync(OUT, { recursive: true, force: true })
  mkdirSync(OUT, { recursive: true })
  const parts = await buildParts(work)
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

/** @returns those that the arguments name, or else the others given */
function named<T extends { name: string }>(list: readonly T[], otherwise: readonly T[]): readonly T[] {
  const found = list.filter(({ name }) => asked.includes(name))
  if (found.length > 0) return found
  return all ? list : otherwise
}
