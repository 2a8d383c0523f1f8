/**
 * Builds a container image that is compatible with Consul's: the same entry point, variables, user, directories and
 * ports.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { TABLE } from '../../src/main/table.ts'
import { imageArchive } from './image/archive.ts'
import { systemMembers } from './image/system.ts'
import { licences } from './licences.ts'
import { MANIFEST, type Platform } from './platforms.ts'
import { type Member, withFolders } from './tar.ts'

const { version, description, license } = MANIFEST

const CONFIG = {
  Entrypoint: ['docker-entrypoint.sh'],
  Cmd: ['agent', '-dev', '-client', '0.0.0.0'],
  Env: ['PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'],
  ExposedPorts: setOf('8300/tcp 8301/tcp 8301/udp 8302/tcp 8302/udp 8500/tcp 8600/tcp 8600/udp'.split(' ')),
  Volumes: setOf(['/consul/data']),
  Labels: {
    'org.opencontainers.image.title': 'proconsul',
    'org.opencontainers.image.description': description,
    'org.opencontainers.image.version': version,
    'org.opencontainers.image.licenses': license,
  },
}

export async function image({ name }: Platform, program: string, folder: string): Promise<string> {
  const architecture = name.replace('linux_', '')
  const work = mkdtempSync(join(tmpdir(), 'proconsul-image-'))
  try {
    const archive = await imageArchive({
      names: [`proconsul:${version}`, 'proconsul:latest'],
      architecture,
      config: CONFIG,
      // The base system is a separate layer, because it changes less often than the program.
      layers: [
        { from: 'packages of Debian', members: systemMembers(architecture, work) },
        { from: `proconsul ${version}`, members: await programMembers(program) },
      ],
    })
    const file = `proconsul_${version}_${name}.tar`
    writeFileSync(join(folder, file), archive)
    return file
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

async function programMembers(program: string): Promise<Member[]> {
  const commands = Object.keys(TABLE).filter((command) => !command.includes(' '))
  const script = (name: string) => readFileSync(join(import.meta.dirname, 'image', name), 'utf8')
  const files: Member[] = [
    { path: 'usr/bin/consul', content: readFileSync(program), mode: 0o755 },
    {
      path: 'usr/local/bin/docker-entrypoint.sh',
      content: script('docker-entrypoint.sh').replace('@COMMANDS@', commands.join(' | ')),
      mode: 0o755,
    },
    { path: 'usr/libexec/bitnami-warning.sh', content: script('bitnami-warning.sh'), mode: 0o755 },
    { path: 'usr/share/doc/proconsul/copyright', content: await licences() },
  ]
  return withFolders(new Map(files.map((file) => [file.path, file])))
}

function setOf(names: readonly string[]): Record<string, object> {
  return Object.fromEntries(names.map((name) => [name, {}]))
}
