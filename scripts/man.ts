/**
 * Generates manual pages from the commands' help: `consul(1)`, and one page for each top-level command with its
 * subcommands.
 */
import { flagValueName } from '../src/base/go/flags.ts'
import type { Command } from '../src/cli/command-types.ts'
import { HTTP_FLAG_NAMES } from '../src/cli/http-flags.ts'
import { TABLE } from '../src/main/table.ts'

/** @returns the text of each page by file name */
export async function manualPages(version: string): Promise<Record<string, string>> {
  const names = Object.keys(TABLE)
  const commands = new Map<string, Command>()
  for (const name of names) commands.set(name, (await TABLE[name]!.module()).commands[name]!)
  const top = names.filter((name) => !name.includes(' '))
  const head = (title: string, synopsis: string) => [
    `.TH ${title.toUpperCase()} 1 "" "Proconsul ${version}" "Proconsul"`,
    '.SH NAME',
    `${plain(title)} \\- ${plain(synopsis)}`,
  ]

  const pages: Record<string, string> = {
    'consul.1': page([
      ...head('consul', 'service discovery, health checks and a key/value store'),
      '.SH SYNOPSIS',
      ...synopsis('consul [--version] [--help] <command> [<args>]'),
      '.SH COMMANDS',
      'Each command has its own manual page, \\fBconsul\\-COMMAND\\fR(1), and prints the same text with \\fB\\-help\\fR.',
      ...top.flatMap((name) => ['.TP', `\\fB${plain(name)}\\fR`, line(TABLE[name]!.synopsis)]),
      '.SH ENVIRONMENT',
      'Commands that contact an agent take its address from \\fBCONSUL_HTTP_ADDR\\fR and a token from \\fBCONSUL_HTTP_TOKEN\\fR, unless flags override them.',
    ]),
  }
  for (const name of top) {
    const below = names.filter((other) => other.startsWith(`${name} `))
    const of = (each: string) => commands.get(each)!
    pages[`consul-${name}.1`] = page([
      ...head(`consul-${name}`, TABLE[name]!.synopsis),
      '.SH SYNOPSIS',
      ...[name, ...below.filter((each) => !isGroup(each, names))].flatMap((each) => synopsis(of(each).usage)),
      '.SH DESCRIPTION',
      ...prose(of(name).about),
      ...options(of(name), name),
      ...below.flatMap((each) => [
        `.SH CONSUL ${each.toUpperCase()}`,
        ...prose(of(each).about),
        ...options(of(each), each),
      ]),
      '.SH SEE ALSO',
      '\\fBconsul\\fR(1)',
    ])
  }
  return pages
}

const page = (lines: string[]) => `${lines.join('\n')}\n`
const isGroup = (name: string, names: readonly string[]) => names.some((other) => other.startsWith(`${name} `))

/** Escapes text for roff. */
function plain(text: string): string {
  return text.replaceAll('\\', '\\e').replaceAll('-', '\\-').replaceAll("'", '\\(aq').replaceAll('`', '\\(ga')
}

/** Escapes text for the start of a roff line. */
function line(text: string): string {
  return plain(text).replace(/^\./, '\\&.')
}

const synopsis = (usage: string) => [`.B ${plain(usage).replaceAll('"', '\\(dq')}`, '.br']

/** Formats paragraphs, leaving indented blocks unfilled. */
function prose(about: string): string[] {
  return about.split(/\n\n+/).flatMap((part) => {
    const lines = part.split('\n')
    if (!/^\s/.test(part)) return ['.PP', ...lines.map(line)]
    return ['.PP', '.RS 4', '.nf', ...lines.map((each) => line(each.replace(/^ {4}/, ''))), '.fi', '.RE']
  })
}

function options({ flags }: Command, name: string): string[] {
  if (flags.length === 0) return []
  const isHttp = (flag: string) => name !== 'agent' && HTTP_FLAG_NAMES.has(flag)
  const sorted = [...flags].sort(
    (a, b) => Number(isHttp(a.name)) - Number(isHttp(b.name)) || (a.name < b.name ? -1 : 1),
  )
  return [
    '.SS Options',
    ...sorted.flatMap((flag) => {
      const value = flagValueName(flag)
      return ['.TP', `\\fB\\-${plain(flag.name)}\\fR${value === '' ? '' : `=\\fI${plain(value)}\\fR`}`, line(flag.help)]
    }),
  ]
}
