/** Splits a page of the manual at its headings. */

export interface Section {
  /** 1 for the page's title. */
  level: number
  title: string
  anchor: string
  /** From the heading to the next one of any level. */
  text: string
}

/** GitHub's rule, which the manual's links follow: lower case, without punctuation, and with dashes for spaces. */
export const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\p{M}_ -]/gu, '')
    .replaceAll(' ', '-')

/** Separates fenced code, which has no headings, links or tables, from prose. The parts add up to the page. */
export function partsOf(page: string): { isCode: boolean; text: string }[] {
  const parts = [{ isCode: false, text: '' }]
  for (const line of page.split(/(?<=\n)/)) {
    const part = parts.at(-1)!
    const isFence = line.trimStart().startsWith('```')
    if (isFence && !part.isCode) parts.push({ isCode: true, text: line })
    else part.text += line
    if (isFence && part.isCode) parts.push({ isCode: false, text: '' })
  }
  return parts
}

export function sectionsOf(page: string): Section[] {
  const sections: Section[] = []
  const uses = new Map<string, number>()
  for (const part of partsOf(page)) {
    for (const text of part.isCode ? [part.text] : part.text.split(/^(?=#{1,6} )/m)) {
      const [, marks, title] = /^(#{1,6}) (.+)/.exec(text) ?? []
      if (marks !== undefined && title !== undefined) {
        const name = anchorOf(title)
        const earlier = uses.get(name) ?? 0
        uses.set(name, earlier + 1)
        sections.push({ level: marks.length, title, anchor: earlier === 0 ? name : `${name}-${earlier}`, text })
      } else if (sections.length > 0) sections.at(-1)!.text += text
    }
  }
  return sections
}

/** @returns the section with its subsections, or undefined if the page has no such anchor */
export function sectionText(page: string, anchor: string): string | undefined {
  const sections = sectionsOf(page)
  const start = sections.findIndex((section) => section.anchor === anchor)
  if (start < 0) return undefined
  const end = sections.findIndex(({ level }, at) => at > start && level <= sections[start]!.level)
  return sections
    .slice(start, end < 0 ? undefined : end)
    .map(({ text }) => text)
    .join('')
}
