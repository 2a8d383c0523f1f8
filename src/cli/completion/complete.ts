/**
 * Computes shell completions: commands, flags, and the values of flags and arguments. Values that must be looked up,
 * such as keys and files, come from find.ts.
 */
import type { Command, Flag } from '../command-types.ts'
import { splitLine } from './line.ts'
import { ofArgument, ofFlag, type Subject } from './subjects.ts'

export interface Commands {
  /** Full names of all commands. */
  names: readonly string[]
  load(name: string): Promise<Command>
}

/**
 * Looks up the candidates that start with `prefix`. The subject says where they come from: a word list, files or the
 * agent.
 */
export type Find = (subject: Subject, prefix: string, flags: Readonly<Record<string, string>>) => Promise<string[]>

const TOP_FLAGS = ['-autocomplete-install', '-autocomplete-uninstall', '-help', '-version']

/**
 * @param line the command line up to the cursor
 * @returns candidates that replace the current word
 */
export async function complete(line: string, commands: Commands, find: Find): Promise<string[]> {
  const { words, word } = splitLine(line)
  const name = commandOf(words.slice(1), commands.names)
  const given = words.slice(1 + (name === '' ? 0 : name.split(' ').length))
  const children = given.length === 0 ? subcommands(name, commands.names) : []
  if (name === '') return given.length > 0 ? [] : startingWith(word.startsWith('-') ? TOP_FLAGS : children, word)
  if (children.length > 0 && !word.startsWith('-')) return startingWith(children, word)

  const { flags } = await commands.load(name)
  const { values, pendingFlag, argumentCount, ended } = readFlags(flags, given)
  if (pendingFlag !== undefined) return ofSubject(ofFlag(name, pendingFlag), word, '')
  if (!word.startsWith('-') || ended) return ofSubject(ofArgument(name, argumentCount), word, '')
  const equals = word.indexOf('=')
  if (equals >= 0) {
    const flag = word.slice(0, equals)
    return ofSubject(ofFlag(name, flag.replace(/^--?/, '')), word.slice(equals + 1), `${flag}=`)
  }
  const dashes = word.startsWith('--') ? '--' : '-'
  return startingWith([...flags.map((flag) => dashes + flag.name), `${dashes}help`], word)

  async function ofSubject(subject: Subject | undefined, prefix: string, before: string): Promise<string[]> {
    if (subject === undefined) return []
    return (await find(subject, prefix, values)).map((found) => before + found)
  }
}

function commandOf(words: readonly string[], names: readonly string[]): string {
  let name = ''
  for (const word of words) {
    const longer = name === '' ? word : `${name} ${word}`
    if (!names.includes(longer)) break
    name = longer
  }
  return name
}

function subcommands(name: string, names: readonly string[]): string[] {
  const prefix = name === '' ? '' : `${name} `
  return names
    .filter((other) => other.startsWith(prefix) && other !== name && !other.includes(' ', prefix.length))
    .map((other) => other.slice(prefix.length))
}

interface ParsedWords {
  /** Values of the flags that have one. */
  values: Record<string, string>
  /** The flag whose value is the next word. */
  pendingFlag: string | undefined
  /** Number of positional arguments so far. */
  argumentCount: number
  /** Whether flag parsing has ended. */
  ended: boolean
}

/** As in Go, the first non-flag argument ends the flags. */
function readFlags(flags: readonly Flag[], words: readonly string[]): ParsedWords {
  const values: Record<string, string> = {}
  for (let at = 0; at < words.length; at++) {
    const word = words[at]!
    if (word === '--') return { values, pendingFlag: undefined, argumentCount: words.length - at - 1, ended: true }
    if (!word.startsWith('-')) return { values, pendingFlag: undefined, argumentCount: words.length - at, ended: true }
    const [, flag = '', value] = /^--?([^=]*)(?:=(.*))?$/s.exec(word) ?? []
    if (value !== undefined) values[flag] = value
    else if (flags.some(({ name, kind }) => name === flag && kind !== 'bool')) {
      if (at + 1 === words.length) return { values, pendingFlag: flag, argumentCount: 0, ended: false }
      values[flag] = words[++at]!
    }
  }
  return { values, pendingFlag: undefined, argumentCount: 0, ended: false }
}

export function startingWith(list: readonly string[], prefix: string): string[] {
  return list.filter((each) => each.startsWith(prefix)).sort()
}
