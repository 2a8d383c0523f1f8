/** `consul help`: lists, shows and searches the manual's pages. main.ts turns `help COMMAND` into `COMMAND -help`. */
import { nearestName } from '../../base/text/nearest.ts'
import { columnize } from '../columns.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag } from '../flag-kinds.ts'
import { type Manual, readManual } from '../manual/pages.ts'
import { render } from '../manual/render.ts'
import { mostSimilar, withAllWords } from '../manual/search.ts'
import { anchorOf, sectionsOf, sectionText } from '../manual/sections.ts'
import { pagesNamed, rankOf, topicOf } from '../manual/topics.ts'

const USAGE = 'consul help [COMMAND | PAGE [SECTION] | -search WORD...]'
const SEARCH_HINT = 'To search for these words, put -search before them.'

const help = command({
  usage: USAGE,
  about: `Shows the help of a command, or a page or section of the manual. Without arguments, it lists the pages. It needs no agent and no network.

    $ consul help kv put
    $ consul help troubleshooting | less
    $ consul help guides/ports firewall-rules
    $ consul help -search gossip key

You can leave out a page's folder, unless a command has the same name: "kv" is the command, and "guides/kv" the guide.`,
  flags: [
    boolFlag(
      'search',
      'List the sections that contain all of the given words, or else those that come closest, as for a pasted error message.',
    ),
  ] as const,
  async run(io, flags, words) {
    const manual = readManual()
    if (manual.size === 0) return fail(io, 'This installation lacks its "docs" folder. Install the package again.')
    if (flags.search) return search(io, manual, words)
    return words.length === 0 ? list(io, manual) : show(io, manual, words)
  },
})

export const commands = { help }

const inReadingOrder = (manual: Manual) => [...manual].sort(([a], [b]) => rankOf(a) - rankOf(b))

function list(io: Io, manual: Manual): number {
  const rows = inReadingOrder(manual).map(([path, page]) => [topicOf(path), sectionsOf(page)[0]?.title ?? ''])
  io.out(`${columnize(rows)}\n\nUsage: ${USAGE}\n"consul -help" lists the commands.`)
  return 0
}

function show(io: Io, manual: Manual, words: string[]): number {
  const [name = '', ...heading] = words.flatMap((word) => word.split('#'))
  const paths = pagesNamed(name, manual.keys())
  if (paths.length === 0) {
    const topics = [...manual.keys()].map(topicOf).flatMap((topic) => [topic, topic.split('/').at(-1)!])
    const nearest = nearestName(name, topics)
    const hint = nearest === undefined || words.length > 2 ? SEARCH_HINT : `Did you mean "consul help ${nearest}"?`
    return fail(io, `No command or page is named "${words.join(' ')}". ${hint}`)
  }
  const anchor = anchorOf(heading.join(' '))
  for (const path of paths) {
    const text = anchor === '' ? manual.get(path) : sectionText(manual.get(path)!, anchor)
    if (text === undefined) continue
    io.out(render(text, path, manual))
    const others = paths.filter((other) => other !== path).map(topicOf)
    if (others.length > 0) io.out(`\nOther pages with this name: ${others.join(', ')}`)
    return 0
  }
  const anchors = sectionsOf(manual.get(paths[0]!)!).map((section) => `  ${section.anchor}`)
  return fail(
    io,
    `The page ${topicOf(paths[0]!)} has no section "${anchor}". It has these:\n${anchors.join('\n')}\n${SEARCH_HINT}`,
  )
}

function search(io: Io, manual: Manual, words: string[]): number {
  if (words.length === 0) return fail(io, '-search needs at least one word.')
  const sections = inReadingOrder(manual).flatMap(([path, page]) =>
    sectionsOf(page).map(({ level, anchor, title, text }) => {
      return { title, text, command: `consul help ${topicOf(level === 1 ? path : `${path}#${anchor}`)}` }
    }),
  )
  const commandsOf = (found: typeof sections) => found.map((section) => section.command).join('\n')
  const found = withAllWords(sections, words)
  if (found.length > 0) {
    io.out(commandsOf(found))
    return 0
  }
  const similar = mostSimilar(sections, words)
  const hint = similar.length === 0 ? '' : ` These come closest:\n${commandsOf(similar)}`
  return fail(io, `No section of the manual contains all of these words.${hint}`)
}
