/** The package formats. */
import { deb } from './deb.ts'
import { lacksDebian } from './image/debian.ts'
import { image } from './image.ts'
import type { Platform } from './platforms.ts'
import { lacksRpmbuild, rpm } from './rpm.ts'
import { zip } from './zip.ts'

export interface Kind {
  name: 'zip' | 'deb' | 'rpm' | 'image'
  isFor(platform: Platform): boolean
  /** @returns an error message if this machine lacks a tool needed for the format */
  lacks?(): string | undefined
  /**
   * @param program path of the platform's executable
   * @returns the name of the file created in `folder`
   */
  pack(platform: Platform, program: string, folder: string): Promise<string>
}

const isLinux = ({ name }: Platform) => name.startsWith('linux_')

export const KINDS: readonly Kind[] = [
  { name: 'zip', isFor: () => true, pack: zip },
  { name: 'deb', isFor: isLinux, pack: deb },
  { name: 'rpm', isFor: isLinux, lacks: lacksRpmbuild, pack: rpm },
  { name: 'image', isFor: isLinux, lacks: lacksDebian, pack: image },
]

/** All kinds. A build that has not asked for the RPM by name goes on without rpmbuild, and says so. */
export function defaultKinds(names: readonly string[]): readonly Kind[] {
  const missing = KINDS.some(({ name }) => names.includes(name)) ? undefined : lacksRpmbuild()
  if (missing === undefined) return KINDS
  console.error(`Warning: no RPM is built, since ${missing}`)
  return KINDS.filter(({ name }) => name !== 'rpm')
}

/** @returns the platforms or kinds that the arguments name, or else the defaults */
export function selected<T extends { name: string }>(
  list: readonly T[],
  names: readonly string[],
  defaults = list,
): readonly T[] {
  const found = list.filter(({ name }) => names.includes(name))
  return found.length > 0 ? found : defaults
}
