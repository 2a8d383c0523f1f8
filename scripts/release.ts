/**
 * `npm run release -- [--tag=vVERSION] [--out=FOLDER] [PLATFORM | KIND]...` builds every artifact, or those that the
 * arguments select, and smoke-tests those that run here. It publishes nothing. The checksums are written last, so a
 * folder that has them is complete.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { type Artifact, buildPackages, sumOf, writeBeside, writeLicences, writeSums } from './package/build.ts'
import { defaultKinds, KINDS, selected } from './package/kinds.ts'
import { libraries } from './package/licences.ts'
import { isInstalled, MANIFEST, PLATFORMS, ROOT } from './package/platforms.ts'
import { type Inventory, inventoryOf, sbomOf } from './release/sbom.ts'
import { checkNotices, smokeTest } from './release/smoke.ts'
import { unpack } from './release/unpack.ts'

const { values, positionals } = parseArgs({
  options: { tag: { type: 'string' }, out: { type: 'string' }, help: { type: 'boolean' } },
  allowPositionals: true,
})
if (values.help) {
  console.log('usage: npm run release -- [--tag=vVERSION] [--out=FOLDER] [PLATFORM | KIND]...')
  process.exit(0)
}
const OUT = resolve(values.out ?? join(ROOT, 'packages'))
const withNpm = positionals.length === 0 || positionals.includes('npm')
const platforms = selected(PLATFORMS, positionals)
const kinds = selected(KINDS, positionals, positionals.includes('npm') ? [] : defaultKinds(positionals)).filter(
  (kind) => platforms.some(kind.isFor),
)

const problem = argumentProblem()
if (problem !== undefined) {
  console.error(problem)
  process.exit(1)
}

if (values.out === undefined) rmSync(OUT, { recursive: true, force: true })
mkdirSync(OUT, { recursive: true })
const inventories: Inventory[] = []
if (withNpm) inventories.push(await inspect(packForNpm()))
for await (const artifact of buildPackages(platforms, kinds, OUT)) inventories.push(await inspect(artifact))
const sbom = writeBeside(OUT, 'sbom.cdx.json', `${JSON.stringify(sbomOf(inventories), null, 2)}\n`)
const sums = writeSums(OUT, [...inventories.map(({ artifact }) => artifact.name), sbom, await writeLicences(OUT)])
console.log(`the release is complete: ${join(OUT, sums)}`)

function argumentProblem(): string | undefined {
  if (values.tag !== undefined && values.tag !== `v${MANIFEST.version}`)
    return `the tag ${values.tag} does not match the version in package.json: raise that, or tag v${MANIFEST.version}`
  const names = [...PLATFORMS, ...KINDS, { name: 'npm' }].map(({ name }) => name)
  if (positionals.some((word) => !names.includes(word)) || (kinds.length === 0 && !withNpm))
    return `cannot build ${positionals.join(' ')}: choose platforms and kinds from ${names.join(', ')}`
  return kinds.map((kind) => kind.lacks?.()).find((message) => message !== undefined)
}

function packForNpm(): Artifact {
  execFileSync('npm', ['pack', '--loglevel=error', `--pack-destination=${OUT}`], {
    cwd: ROOT,
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  return { file: `proconsul-${MANIFEST.version}.tgz`, kind: 'npm' }
}

async function inspect(artifact: Artifact): Promise<Inventory> {
  const { file, platform } = artifact
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-release-'))
  try {
    const { program, notices } = unpack(artifact, OUT, folder)
    const bundled = await libraries()
    checkNotices(notices, ['Proconsul', ...bundled.map(({ name }) => `${name}:`), ...(platform ? ['Node.js'] : [])])
    const runsHere = platform === undefined || isInstalled(platform)
    if (runsHere) await smokeTest(program, folder)
    console.log(`${file}: ${runsHere ? 'passed the smoke test' : 'built, but cannot run here'}`)
    return inventoryOf(artifact, sumOf(join(OUT, file)), bundled, folder)
  } catch (cause) {
    throw new Error(`${file} failed its checks`, { cause })
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
