/**
 * Writes an image archive for `docker load`, `podman load` and containerd: layers, configuration and manifest. Source:
 * Docker's image specification 1.2 (moby: docs).
 */
import { createHash } from 'node:crypto'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { BUILD_DATE } from '../../../src/agent/config/version.ts'
import { type Member, tar } from '../tar.ts'

const compress = promisify(gzip)

export interface Image {
  names: readonly string[]
  /** The GOARCH name. */
  architecture: string
  /** The container configuration, in Docker's format. */
  config: object
  layers: readonly { from: string; members: readonly Member[] }[]
}

export async function imageArchive({ names, architecture, config, layers }: Image): Promise<Buffer> {
  const archives = layers.map(({ members }) => tar(members))
  const packed = await Promise.all(archives.map((archive) => compress(archive)))
  const settings = json({
    architecture,
    os: 'linux',
    created: BUILD_DATE,
    config,
    rootfs: { type: 'layers', diff_ids: archives.map((archive) => `sha256:${sha256(archive)}`) },
    history: layers.map(({ from }) => ({ created: BUILD_DATE, created_by: from })),
  })
  const parts = packed.map((content) => ({ path: `${sha256(content)}.tar.gz`, content }))
  const configFile = { path: `${sha256(settings)}.json`, content: settings }
  const manifest = [{ Config: configFile.path, RepoTags: names, Layers: parts.map(({ path }) => path) }]
  return tar([{ path: 'manifest.json', content: json(manifest) }, configFile, ...parts])
}

const json = (value: unknown) => Buffer.from(JSON.stringify(value))
const sha256 = (content: Buffer) => createHash('sha256').update(content).digest('hex')
