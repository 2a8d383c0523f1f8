/** The files that another process has open, from /proc (proc(5)). It may exit meanwhile, or belong to another user. */
import { readdirSync, readlinkSync, statSync } from 'node:fs'
import { attempt } from '../../base/attempt.ts'

/** Follows links. @returns what identifies a file across renames, or undefined if there is none */
export function fileIdOf(path: string): string | undefined {
  const found = attempt(() => statSync(path, { bigint: true }))
  return found && `${found.dev}:${found.ino}`
}

export function isInContainer(pid: number): boolean {
  return fileIdOf(`/proc/${pid}/root`) !== fileIdOf('/')
}

/** Omits a container's own files, whose paths mean other files here. */
export function openFilesOf(pid: number, isWanted: (path: string) => boolean): string[] {
  return (attempt(() => readdirSync(`/proc/${pid}/fd`)) ?? []).flatMap((fd) => {
    const link = `/proc/${pid}/fd/${fd}`
    const path = attempt(() => readlinkSync(link))
    if (path === undefined || !isWanted(path)) return []
    return isInContainer(pid) && fileIdOf(link) !== fileIdOf(path) ? [] : path
  })
}
