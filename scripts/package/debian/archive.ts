/** Writes Debian packages without dpkg-deb, reproducibly and on any system. Layout: deb(5), ar(5). */
import { createHash } from 'node:crypto'
import { constants, gzipSync, zstdCompressSync } from 'node:zlib'
import { BUILD_DATE } from '../../../src/agent/config/version.ts'
import { type Member, tar, withFolders } from '../tar.ts'

/** File contents by path. Scripts and ELF files become executable. */
export type Contents = Record<string, string | Buffer>

export interface Package {
  fields: Record<string, string>
  /** Files in /etc are conffiles, whose local changes survive upgrades. */
  files: Contents
  /** Maintainer scripts and triggers (deb-postinst(5), deb-triggers(5)). */
  control: Record<string, string>
}

/** Higher levels take several times as long. */
const COMPRESSION = { params: { [constants.ZSTD_c_compressionLevel]: 9 } }
const KIB = 1024

export function debianArchive({ fields, files, control }: Package): Buffer {
  const each = Object.entries(files)
  const size = each.reduce((sum, [, content]) => sum + Math.ceil(Buffer.byteLength(content) / KIB), 0)
  const md5 = (content: string | Buffer) => createHash('md5').update(content).digest('hex')
  const controlFiles = {
    '/control': lines(
      Object.entries({ ...fields, 'Installed-Size': size }).map(([name, value]) => `${name}: ${value}`),
    ),
    '/conffiles': lines(Object.keys(files).filter((path) => path.startsWith('/etc/'))),
    '/md5sums': lines(each.map(([path, content]) => `${md5(content)}  ${path.slice(1)}`)),
    ...Object.fromEntries(Object.entries(control).map(([name, text]) => [`/${name}`, text])),
  }
  return ar({
    'debian-binary': Buffer.from('2.0\n'),
    // Repository tools read only this member, and some do not support zstd.
    'control.tar.gz': gzipSync(tar(members(controlFiles))),
    'data.tar.zst': zstdCompressSync(tar(members(files)), COMPRESSION),
  })
}

const lines = (texts: readonly string[]) => texts.map((text) => `${text}\n`).join('')

export const modeOf = (content: string | Buffer) =>
  /^(#!|\x7fELF)/.test(content.toString('latin1', 0, 4)) ? 0o755 : 0o644

function members(files: Contents): Member[] {
  const each = Object.entries(files).map(
    ([path, content]): Member => ({ path: `.${path}`, content, mode: modeOf(content) }),
  )
  return withFolders(new Map(each.map((member) => [member.path, member])))
}

function ar(files: Record<string, Buffer>): Buffer {
  const released = Date.parse(BUILD_DATE) / 1000
  const chunks = Object.entries(files).flatMap(([name, content]) => {
    // Name, mtime, owner, group, mode and size, each padded to its field width.
    const values = [name, released, 0, 0, 100644, content.length]
    const header = values.map((value, i) => String(value).padEnd([16, 12, 6, 6, 8, 10][i]!))
    return [Buffer.from(`${header.join('')}\`\n`), content, Buffer.alloc(content.length % 2, '\n')]
  })
  return Buffer.concat([Buffer.from('!<arch>\n'), ...chunks])
}
