/**
 * `npm run package`: builds the self-contained executable into packages/, with the licences of everything in it and
 * SHA-256 sums. Without arguments it builds the zip file for this platform. Arguments select platforms (`linux_arm64`)
 * and package kinds (`zip`, `deb`, `rpm`, `image`); `--all` builds every kind for every platform. `--out=FOLDER` writes
 * to that folder instead of packages/.
 */
import { mkdirSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { buildPackages, writeLicences, writeSums } from './package/build.ts'
import { defaultKinds, KINDS, selected } from './package/kinds.ts'
import { isInstalled, PLATFORMS, ROOT } from './package/platforms.ts'

const { values, positionals } = parseArgs({
  options: { all: { type: 'boolean', default: false }, out: { type: 'string' } },
  allowPositionals: true,
})
const { all } = values
const OUT = resolve(values.out ?? join(ROOT, 'packages'))
const unknown = positionals.filter((word) => ![...PLATFORMS, ...KINDS].some(({ name }) => name === word))
const platforms = selected(PLATFORMS, positionals, all ? PLATFORMS : PLATFORMS.filter(isInstalled))
const kinds = selected(KINDS, positionals, all ? defaultKinds(positionals) : KINDS.slice(0, 1))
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

if (values.out === undefined) rmSync(OUT, { recursive: true, force: true })
mkdirSync(OUT, { recursive: true })
const files = [await writeLicences(OUT)]
for await (const { file } of buildPackages(wanted, kinds, OUT)) {
  files.push(file)
  console.log(join(values.out ?? 'packages', file))
}
writeSums(OUT, files)
