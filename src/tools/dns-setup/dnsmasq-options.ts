/** Reads the options of the running dnsmasq: from its command line, its files, and the files that those include. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { DNSMASQ_FILE, DNSMASQ_FOLDER } from './texts.ts'

/** What the packages of Debian and Red Hat make dnsmasq skip in its folder. */
const LEFTOVERS = ['.dpkg-dist', '.dpkg-old', '.dpkg-new', '.rpmnew', '.rpmsave', '.rpmorig']
export const FOLDER_OPTION = `conf-dir=${[DNSMASQ_FOLDER, ...LEFTOVERS].join()}`
/** The options with a value that matter to the plan, by their short form. */
const LONG_NAMES: Record<string, string> = {
  a: 'listen-address',
  i: 'interface',
  I: 'except-interface',
  S: 'server',
  C: 'conf-file',
  7: 'conf-dir',
}
/** A group of short options: those without a value, then at most one with a value, and that value. */
const SHORT_OPTIONS = /^-([159bdefhknoqvwyzDEKLNRZ]*)(.?)(.*)/s
const COMMENT_START = /\s#/

/**
 * @param args of the process. The user `dnsmasq` can change them, so they must only be read, never run.
 * @returns lines in the form of dnsmasq.conf, without those of our own file
 */
export function readDnsmasqOptions(args: readonly string[]): string[] {
  const visited = new Set([DNSMASQ_FILE])
  const isNew = (path: string) => !visited.has(path) && visited.add(path).has(path)

  function expand(line: string): string[] {
    const [, kind, rest = ''] = /^conf-(file|dir)\s*=(.*)/.exec(line.trim()) ?? []
    if (kind === undefined) return [line]
    const [value = ''] = rest.trim().split(COMMENT_START)
    const [name = '', ...filters] = value.split(',').map((part) => part.replaceAll('"', '').trim())
    const path = resolve('/', name)
    if (!isNew(path)) return []
    const files = kind === 'file' ? [path] : filesIn(path, filters).filter(isNew)
    return files.flatMap(linesIn).flatMap(expand)
  }

  const given = optionsOf(args)
  const main = given.some((line) => line.startsWith('conf-file')) ? [] : ['conf-file=/etc/dnsmasq.conf']
  return [...given, ...main, FOLDER_OPTION].flatMap(expand)
}

function optionsOf(args: readonly string[]): string[] {
  return args.flatMap((arg, at) => {
    const next = args[at + 1] ?? ''
    if (arg.startsWith('--')) {
      const option = arg.slice(2)
      return Object.values(LONG_NAMES).includes(option) ? `${option}=${next}` : option
    }
    const [, switches = '', letter = '', value] = SHORT_OPTIONS.exec(arg) ?? []
    const name = LONG_NAMES[letter]
    return [...(switches.includes('z') ? ['bind-interfaces'] : []), ...(name ? [`${name}=${value || next}`] : [])]
  })
}

/** A file that this user cannot read counts as empty, since the plan needs no root. */
const linesIn = (path: string): string[] =>
  attempt(() => (statSync(path).isFile() ? readFileSync(path, 'utf8').split('\n') : [])) ?? []

/** @param filters endings to skip or, after a `*`, the only ones to read */
function filesIn(folder: string, filters: readonly string[]): string[] {
  const required = filters.filter((filter) => filter.startsWith('*')).map((filter) => filter.slice(1))
  const endsInAny = (name: string, endings: readonly string[]) => endings.some((end) => end && name.endsWith(end))
  return (attempt(() => readdirSync(folder)) ?? [])
    .filter((name) => !/^[.#]|~$/.test(name) && !endsInAny(name, filters))
    .filter((name) => required.length === 0 || endsInAny(name, required))
    .map((name) => join(folder, name))
}
