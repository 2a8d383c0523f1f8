/**
 * A release's software bill of materials, in CycloneDX 1.6. It lists what each artifact contains. npm's own would list
 * either nothing or the build tools too, since the bundled libraries are development dependencies.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseEnv } from 'node:util'
import type { Artifact } from '../package/build.ts'
import type { Library } from '../package/licences.ts'
import { MANIFEST, NODE_VERSIONS } from '../package/platforms.ts'

interface Component {
  type: 'application' | 'container' | 'file' | 'library' | 'platform'
  'bom-ref': string
  name: string
  version: string
  purl?: string
  cpe?: string
  licenses?: [{ expression: string }]
  hashes?: [{ alg: 'SHA-256'; content: string }]
}

export interface Inventory {
  artifact: Component
  contents: Component[]
}

export interface Sbom {
  bomFormat: 'CycloneDX'
  specVersion: '1.6'
  version: 1
  metadata: { component: Component }
  components: Component[]
  dependencies: { ref: string; dependsOn: string[] }[]
}

export function sbomOf(inventories: readonly Inventory[]): Sbom {
  const component: Component = { ...npmPackage({ ...MANIFEST, name: 'proconsul' }), type: 'application' }
  const artifacts = inventories.map(({ artifact }) => artifact)
  const all = [...artifacts, ...inventories.flatMap(({ contents }) => contents)]
  return {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component },
    components: [...new Map(all.map((each) => [each['bom-ref'], each])).values()],
    dependencies: [{ artifact: component, contents: artifacts }, ...inventories].map(({ artifact, contents }) => ({
      ref: artifact['bom-ref'],
      dependsOn: [...new Set(contents.map((each) => each['bom-ref']))],
    })),
  }
}

/** @param folder where the artifact is unpacked */
export function inventoryOf(
  { file, kind, platform }: Artifact,
  sha256: string,
  libraries: readonly Library[],
  folder: string,
): Inventory {
  return {
    artifact: {
      type: kind === 'image' ? 'container' : 'file',
      'bom-ref': file,
      name: file,
      version: MANIFEST.version,
      hashes: [{ alg: 'SHA-256', content: sha256 }],
    },
    contents: [
      ...libraries.map(npmPackage),
      ...(platform === undefined ? [] : [node(NODE_VERSIONS[platform.node]!)]),
      ...(kind === 'image' ? systemPackages(folder) : []),
    ],
  }
}

function packageOf(ecosystem: string, name: string, version: string, qualifiers = ''): Component {
  const purl = `pkg:${ecosystem}/${name.split('/').map(encodeURIComponent).join('/')}@${encodeURIComponent(version)}${qualifiers}`
  return { type: 'library', 'bom-ref': purl, name, version, purl }
}

function npmPackage({ name, version, license }: Omit<Library, 'folder'>): Component {
  return { ...packageOf('npm', name, version), licenses: [{ expression: license }] }
}

function node(version: string): Component {
  return {
    ...packageOf('generic', 'node', version),
    type: 'platform',
    cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`,
  }
}

function systemPackages(root: string): Component[] {
  const { ID, VERSION_ID } = parseEnv(readFileSync(join(root, 'usr/lib/os-release'), 'utf8'))
  const folder = join(root, 'var/lib/dpkg/status.d')
  return readdirSync(folder)
    .sort()
    .map((name) => {
      const control = readFileSync(join(folder, name), 'utf8')
      const [version, architecture] = [/^Version: (\S+)/m, /^Architecture: (\S+)/m].map(
        (field) => field.exec(control)![1]!,
      )
      return packageOf(`deb/${ID}`, name, version!, `?arch=${architecture}&distro=${ID}-${VERSION_ID}`)
    })
}
