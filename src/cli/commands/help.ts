/** `consul help`: lists, shows and searches the manual's pages. main.ts turns `help COMMAND` into `COMMAND -help`. */
import { nearestName } from '../../base/text/nearest.ts'
import { columnize } from '../columns.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag } from '../flag-kinds.ts'
import { type Manual, readManual } from '../manual/pages.ts'
import { render } from '../manual/render.ts'
import { anchorOf, sectionsOf, sectionText } from '../manual/sections.ts'
import { pagesNamed, rankOf, topicOf } from '../manual/topics.ts'

const USAGE = 'consul help [COMMAND | PAGE [SECTION] | -search WORD...]'

const help = command({
  usage: USAGE,
  about: `Shows the help of a command, or a page or section of the manual. Without arguments, it lists the pages. It needs no agent and no network.

    $ consul help kv put
    $ consul help troubleshooting | less
    $ consul help guides/ports firewall-rules
    $ consul help -search gossip key

You can leave out a page's folder, unless a command has the same name: "kv" is the command, and "guides/kv" the guide.`,
  flags: [boolFlag('search', 'List the sections that contain all of the given words.')] as const,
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
    const hint = nearest === undefined ? 'Try "consul help -search WORD".' : `Did you mean "consul help ${nearest}"?`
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
  return fail(io, `The page ${topicOf(paths[0]!)} has no section "${anchor}". It has these:\n${anchors.join('\n')}`)
}

/** Lists sections with the words in their title first. It matches substrings, since Chinese has no spaces. */
function search(io: Io, manual: Manual, words: string[]): number {
  if (words.length === 0) return fail(io, '-search needs at least one word.')
  const normalize = (text: string) => text.toLowerCase().replace(/\s+/g, ' ')
  const wanted = words.map(normalize)
  function matchesIn(text: string): number {
    const normalized = normalize(text)
    return wanted.filter((word) => normalized.includes(word)).length
  }
  const rows = inReadingOrder(manual)
    .flatMap(([path, page]) => sectionsOf(page).map((section) => ({ path, ...section })))
    .filter(({ text }) => matchesIn(text) === wanted.length)
    .sort((a, b) => matchesIn(b.title) - matchesIn(a.title))
    .map(({ path, level, anchor }) => `consul help ${topicOf(level === 1 ? path : `${path}#${anchor}`)}`)
  if (rows.length === 0) return fail(io, 'No section of the manual contains all of these words.')
  io.out(rows.join('\n'))
  return 0
}
