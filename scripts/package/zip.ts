/** Zips the executable and its licence notices in the same form as Consul's releases: proconsul_VERSION_OS_ARCH.zip. */
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { ZipFile } from 'yazl'
import { licences } from './licences.ts'
import { MANIFEST, type Platform } from './platforms.ts'

/** The earliest date that zip supports, used so that builds are reproducible. */
const EPOCH = new Date(1980, 0, 1)

export async function zip(platform: Platform, program: string, folder: string): Promise<string> {
  const name = `proconsul_${MANIFEST.version}_${platform.name}.zip`
  const archive = new ZipFile()
  archive.addFile(program, platform.program, { mode: 0o100755, mtime: EPOCH })
  archive.addBuffer(Buffer.from(await licences()), 'LICENSE.txt', { mode: 0o100644, mtime: EPOCH })
  archive.end()
  await pipeline(archive.outputStream, createWriteStream(join(folder, name)))
  return name
}
