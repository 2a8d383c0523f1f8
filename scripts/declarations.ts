/** Finds the type declarations that the package must publish. */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/**
 * @returns the paths of the entry points' declarations, and of all that those refer to
 * @throws if one of them names a library, which a user does not have
 */
export function reachableDeclarations(entryPoints: string[]): Set<string> {
  const found = new Set(entryPoints)
  for (const path of found) {
    const text = readFileSync(path, 'utf8').replace(/\/\*[\s\S]*?\*\//g, '')
    for (const [, name = ''] of text.matchAll(/(?:\bfrom |\bimport\(?\s?)["']([^"']+)["']/g)) {
      if (name.startsWith('.')) found.add(join(dirname(path), name.replace(/\.ts$/, '.d.ts')))
      else if (!name.startsWith('node:')) throw new Error(`the public types reach ${path}, which imports ${name}`)
    }
  }
  return found
}
