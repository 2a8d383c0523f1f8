/** Derives the site's navigation from the manual's indexes, so that a new page is listed in one place. */
import { LINK, sitePathOf, targetOf } from './links.ts'

interface Item {
  text: string
  link?: string
  collapsed?: boolean
  items?: Item[]
}

const INDEX = 'docs/README.md'
const INTERNALS = 'docs/internals/README.md'

/** Each table of the index is a part of the sidebar, and each row a group. */
export function sidebarOf(read: (path: string) => string): Item[] {
  const tables = read(INDEX)
    .split('\n\n')
    .filter((block) => block.startsWith('|'))
  const parts = tables.map((table) => {
    const [head, , ...rows] = table.trim().split('\n')
    const items = rows.map((row) => ({ text: titleOf(row), collapsed: true, items: itemsOf(row, INDEX) }))
    return { text: titleOf(head!), items }
  })
  const internals = itemsOf(read(INTERNALS), INTERNALS).filter(({ link }) => link?.startsWith('/docs/internals/'))
  return [...parts, { text: 'Internals', collapsed: true, items: internals }]
}

const capitalized = (text: string) => text.replace(/^[a-z](?![A-Z])/, (letter) => letter.toUpperCase())
const titleOf = (row: string) => capitalized(row.split('|')[1]!.trim())

function itemsOf(markdown: string, page: string): Item[] {
  return Array.from(markdown.matchAll(LINK), ([, label, link]) => ({
    text: capitalized(label!),
    link: `/${sitePathOf(targetOf(link!, page).file)}`,
  }))
}
