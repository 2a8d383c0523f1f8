/** Collects the licence notices of the bundled libraries, and for the executable those of Node.js. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { UI_WORKERS } from '../build-ui.ts'
import { SCRIPTS } from '../command.ts'
import { installedNode, MANIFEST, ROOT } from './platforms.ts'

const UI = {
  entryPoints: ['ui/main.tsx', ...Object.values(UI_WORKERS)].map((path) => join(ROOT, path)),
  tsconfig: join(ROOT, 'ui/tsconfig.json'),
  bundle: true,
}

/** Finding them takes seconds, and each kind of package needs them. */
let bundledLibraries: Promise<Set<string>> | undefined

/** @returns their folders */
async function findBundledLibraries(): Promise<Set<string>> {
  const folders = new Set<string>()
  for (const settings of [SCRIPTS, UI]) {
    const { metafile } = await build({ ...settings, absWorkingDir: ROOT, outdir: ROOT, write: false, metafile: true })
    for (const path of Object.keys(metafile.inputs)) {
      const folder = /.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0]
      if (folder !== undefined) folders.add(join(ROOT, folder))
    }
  }
  return folders
}

export interface Library {
  name: string
  version: string
  /** An SPDX expression. */
  license: string
  folder: string
}

/** The npm packages whose code is in the command or the web UI. */
export async function libraries(): Promise<Library[]> {
  bundledLibraries ??= findBundledLibraries()
  return [...(await bundledLibraries)].sort().map((folder) => {
    const { name, version, license }: Library = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
    return { name, version, license, folder }
  })
}

export async function licences({ withNode = true } = {}): Promise<string> {
  const ofLibraries = (await libraries()).map(({ name, license, folder }) => licenceOf(name, license, folder))
  return [
    licenceOf('Proconsul', MANIFEST.license, ROOT),
    // Some libraries are bundled in two versions.
    ...new Set(ofLibraries.sort()),
    // src/model/envoy is generated from them. Their package has no licence file; gRPC's has the same licence.
    licenceOf(
      'The API definitions of Envoy, the xDS API and Google APIs',
      'Apache-2.0',
      join(ROOT, 'node_modules/@grpc/grpc-js'),
    ),
    ...(withNode ? [licenceOf('Node.js and the libraries in it', 'MIT and others', installedNode())] : []),
  ].join('\n')
}

/** Some packages have no licence file, only a licence name. */
function licenceOf(name: string, license: string, folder: string): string {
  const files = readdirSync(folder).filter((file) => /^(licen[cs]e|notice|copyright)/i.test(file))
  const texts = files.sort().map((file) => `\n${readFileSync(join(folder, file), 'utf8').trim()}\n`)
  return `${'='.repeat(80)}\n${name}: ${license}\n${texts.join('')}`
}
