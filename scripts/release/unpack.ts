/** Unpacks an artifact with other tools than those that wrote it. */
import { execFileSync } from 'node:child_process'
import { chmodSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Artifact } from '../package/build.ts'

/** @returns the paths of the command and of its licence notices */
export function unpack(
  { file, kind, platform }: Artifact,
  from: string,
  folder: string,
): { program: string; notices: string } {
  const archive = join(from, file)
  const paths = (program: string, notices: string) => ({
    program: join(folder, program),
    notices: join(folder, notices),
  })
  const installed = paths('usr/bin/consul', 'usr/share/doc/proconsul/copyright')
  const untar = (path: string) => execFileSync('tar', ['-xf', path, '--no-same-owner'], { cwd: folder })
  switch (kind) {
    case 'npm':
      untar(archive)
      return paths('package/bin/consul', 'package/dist/LICENCES.txt')
    case 'zip':
      execFileSync('python3', ['-m', 'zipfile', '-e', archive, folder])
      // Python does not preserve the executable bit.
      chmodSync(join(folder, platform!.program), 0o755)
      return paths(platform!.program, 'LICENSE.txt')
    case 'deb':
      execFileSync('dpkg-deb', ['--extract', archive, folder])
      return installed
    case 'rpm':
      execFileSync('sh', ['-c', 'rpm2archive - <"$0" | tar -xz --no-same-owner', archive], { cwd: folder })
      return installed
    case 'image': {
      untar(archive)
      const [{ Layers }]: [{ Layers: string[] }] = JSON.parse(readFileSync(join(folder, 'manifest.json'), 'utf8'))
      for (const layer of Layers) untar(layer)
      return installed
    }
  }
}
