/** The reference of commands, from the declarations that also produce `-help` and the manual pages. */
import { AGENT_FLAGS } from '../../src/agent/config/input/flags.ts'
import { COMMAND_GROUPS } from '../../src/cli/command-groups.ts'
import type { Command, Flag } from '../../src/cli/command-types.ts'
import { ALL_HTTP_FLAGS, CLIENT_FLAGS } from '../../src/cli/http-flags.ts'
import { TABLE } from '../../src/main/table.ts'
import { anchor, byName, code, codes, escaped, grouped, type Page, page, pageEnd, table } from './markdown.ts'

/** A command is listed under the first subject that matches. */
const SUBJECTS = COMMAND_GROUPS.map((group) => ({ ...group, pattern: new RegExp(`^(${group.names.join('|')})( |$)`) }))

interface Listed extends Command {
  name: string
  synopsis: string
}

export async function commandPages(): Promise<Page[]> {
  const commands: Listed[] = []
  for (const [name, { synopsis, module }] of Object.entries(TABLE)) {
    commands.push({ ...(await module()).commands[name]!, name, synopsis })
  }
  const subjects = grouped(SUBJECTS, commands.sort(byName), ({ name }) => name, 'src/cli/command-groups.ts')
  const link = (file: string, { name }: Listed) => `[${code(name)}](${file}#${anchor(`consul ${name}`)})`
  const list = (file: string, members: Listed[]) =>
    table(
      ['command', 'purpose'],
      members.map((each) => [link(file, each), escaped(purpose(each))]),
    )
  const pages = subjects.map(([{ file, title }, members]) =>
    page(`commands/${file}.md`, `Commands: ${title}`, [
      '[Commands](../commands.md) has the syntax of flags, the exit codes and the environment variables.',
      list('', members),
      ...members.flatMap(commandSection),
    ]),
  )
  const isTop = ({ name }: Listed, members: Listed[]) => !members.some((other) => name.startsWith(`${other.name} `))
  const index = subjects.map(([{ file, title }, members]) => [
    `[${title}](commands/${file}.md)`,
    members
      .filter((each) => isTop(each, members))
      .map((each) => link(`commands/${file}.md`, each))
      .join(', '),
  ])
  const end = pageEnd('commands.md', [
    '## Common flags',
    `Commands that contact an agent take the connection flags: ${codes(CLIENT_FLAGS.map(({ name }) => `-${name}`))}. ` +
      'The entry of each command says which of the others it takes.',
    flagTable('common flags', ALL_HTTP_FLAGS),
    '## All commands',
    table(['subject', 'commands'], index),
  ])
  return [...pages, end]
}

/** The synopses of top-level commands are Consul's usage text, so the manual takes the start of their description. */
function purpose({ name, synopsis, about }: Listed): string {
  return name.includes(' ') ? synopsis : about.split(/[.:](?:\s|$)/)[0]!.replace(/\s+/g, ' ')
}

const COMMON: ReadonlySet<Flag> = new Set(ALL_HTTP_FLAGS)

function commandSection({ name, usage, about, synopsis, flags }: Listed): string[] {
  if (about === '' || synopsis === '') throw new Error(`consul ${name} has no description`)
  const connects = CLIENT_FLAGS.every((flag) => flags.includes(flag))
  const isConnection = (flag: Flag) => connects && CLIENT_FLAGS.some((each) => each === flag)
  const others = flags.filter((flag) => COMMON.has(flag) && !isConnection(flag)).map((flag) => code(`-${flag.name}`))
  const common = [...(connects ? ['the connection flags'] : []), ...others]
  return [
    `## consul ${name}`,
    fenced(usage),
    ...about.split(/\n\n+/).map(paragraph),
    flagTable(`consul ${name}`, flags.filter((flag) => !COMMON.has(flag)).sort(byName)),
    common.length === 0 ? '' : `[Common flags](../commands.md#common-flags): ${common.join(', ')}.`,
  ]
}

const fenced = (text: string) => `\`\`\`text\n${text}\n\`\`\``

/** In help, indented lines are examples or tables. */
function paragraph(text: string): string {
  const runs = text.match(/(^[ \t].*\n?)+|(^\S.*\n?)+/gm) ?? []
  return runs
    .map((run) => {
      if (!/^\s/.test(run)) return escaped(run.trimEnd())
      const indent = Math.min(...run.match(/^[ \t]+/gm)!.map(({ length }) => length))
      return fenced(run.trimEnd().replace(new RegExp(`^[ \\t]{${indent}}`, 'gm'), ''))
    })
    .join('\n\n')
}

const TYPES: Record<Flag['kind'], string> = {
  bool: 'boolean',
  int: 'integer',
  uint64: 'unsigned integer',
  float: 'number',
  duration: 'duration',
  string: 'string',
  strings: 'string, repeatable',
  pairs: 'pair, repeatable',
}

function flagTable(owner: string, flags: readonly Flag[]): string {
  const rows = flags.map((flag) => {
    const { name, kind, initial, help } = flag
    const key = AGENT_FLAGS.find((each) => each === flag)?.key
    if (help.trim() === '') throw new Error(`${owner}: -${name} has no description`)
    return [
      code(`-${name}`),
      TYPES[kind],
      initial === undefined ? '' : code(initial),
      key ? code(key) : '',
      escaped(help.replace(/\s+/g, ' ')),
    ]
  })
  return table(['flag', 'type', 'default', 'configuration key', 'description'], rows)
}
