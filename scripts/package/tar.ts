/** Writes reproducible tar archives: all timestamps are the release date. */
import { BUILD_DATE } from '../../src/agent/config/version.ts'
import { TAR_END, tarHeader, tarPadding } from '../../src/wire/archive/tar.ts'

/** A member without content or link is a directory. */
export interface Member {
  /** Without a leading or trailing slash. */
  path: string
  content?: Uint8Array | string
  /** Target of a symbolic link. */
  link?: string
  /** Defaults to 0644 for files and 0755 for directories. */
  mode?: number
  /** Defaults to root. */
  uid?: number
  gid?: number
  /** A file's capabilities: the value of its extended attribute `security.capability`. */
  capabilities?: Uint8Array
}

const RELEASED = Date.parse(BUILD_DATE) / 1000

export function tar(members: Iterable<Member>): Buffer {
  const chunks: Uint8Array[] = []
  for (const { path, content, link, mode, capabilities, ...owner } of members) {
    const shared = { ...owner, mtime: RELEASED }
    if (capabilities !== undefined) {
      const record = paxRecord('SCHILY.xattr.security.capability', capabilities)
      const header = tarHeader({ ...shared, name: 'PaxHeader', type: 'pax', size: record.length, mode: 0o644 })
      chunks.push(header, record, tarPadding(record.length))
    }
    if (content !== undefined) {
      const bytes = typeof content === 'string' ? Buffer.from(content) : content
      const header = tarHeader({ ...shared, name: path, size: bytes.length, mode: mode ?? 0o644 })
      chunks.push(header, bytes, tarPadding(bytes.length))
    } else if (link !== undefined) {
      chunks.push(tarHeader({ ...shared, name: path, type: 'link', link, size: 0, mode: 0o777 }))
    } else {
      chunks.push(tarHeader({ ...shared, name: `${path}/`, type: 'folder', size: 0, mode: mode ?? 0o755 }))
    }
  }
  return Buffer.concat([...chunks, TAR_END])
}

/** A record starts with its length, which includes the digits of that number. */
function paxRecord(key: string, value: Uint8Array): Buffer {
  const rest = Buffer.concat([Buffer.from(` ${key}=`), value, Buffer.from('\n')])
  const digits = String(rest.length + String(rest.length).length).length
  return Buffer.concat([Buffer.from(String(rest.length + digits)), rest])
}

/** @returns the members and their parent directories, sorted by path */
export function withFolders(files: Map<string, Member>): Member[] {
  const members = new Map(files)
  for (const path of files.keys()) {
    for (let at = path.indexOf('/'); at > 0; at = path.indexOf('/', at + 1)) {
      const folder = path.slice(0, at)
      if (!members.has(folder)) members.set(folder, { path: folder })
    }
  }
  return [...members.values()].sort((a, b) => (a.path < b.path ? -1 : 1))
}
