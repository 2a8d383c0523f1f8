/** Draws the README's tables of figures as one bar chart. `npm run docs` writes it. */
export const CHART_FILE = 'docs/images/performance.svg'

export interface Comparison {
  heading: string
  /** The cells: what was measured, Consul, Proconsul and their ratio. */
  rows: [string, string, string, string][]
}

const WIDTH = 720
const LABEL_WIDTH = 270
const BAR_WIDTH = 370
const BAR_HEIGHT = 11
const ROW_HEIGHT = 31
const MARGIN = 14
const COLORS = { Consul: '#9aa3ad', Proconsul: '#1f6feb' }

export const numberOf = (cell: string): number => Number(cell.replaceAll(',', ''))

/** The tables of a page whose columns are Consul, Proconsul and their ratio. */
export function comparisonsOf(page: string): Comparison[] {
  const tables = page.matchAll(/^\| (.+?) \| Consul \| Proconsul \| ratio \|.*\n.*\n((?:\|.*\n)+)/gm)
  return Array.from(tables, ([, heading, lines]) => ({
    heading: heading!,
    rows: Array.from(
      lines!.matchAll(/^\| (.*) \|$/gm),
      ([, row]) =>
        row!
          .replace(/<!--.*-->/, '')
          .split(' | ')
          .slice(0, 4) as Comparison['rows'][number],
    ),
  }))
}

/** Each pair of bars has its own scale, from zero. */
export function chartOf(comparisons: Comparison[]): string {
  const shapes: string[] = []
  const text = (x: number, y: number, content: string, attributes = '') =>
    shapes.push(`<text x="${x}" y="${y}"${attributes}>${escapeXml(content)}</text>`)
  const bar = (x: number, y: number, width: number, color: string) =>
    shapes.push(`<rect x="${x}" y="${y}" width="${width}" height="${BAR_HEIGHT}" fill="${color}"/>`)
  let y = MARGIN
  for (const [i, [name, color]] of Object.entries(COLORS).entries()) {
    bar(LABEL_WIDTH + 90 * i, y, BAR_HEIGHT, color)
    text(LABEL_WIDTH + 90 * i + 16, y + 10, name)
  }
  for (const { heading, rows } of comparisons) {
    y += ROW_HEIGHT
    text(MARGIN, y, heading, ' font-weight="bold"')
    y -= 20
    for (const [what, ...cells] of rows) {
      y += ROW_HEIGHT
      text(MARGIN, y + 16, what.replaceAll('`', ''))
      const largest = Math.max(numberOf(cells[0]), numberOf(cells[1]))
      for (const [i, color] of Object.values(COLORS).entries()) {
        const width = Math.max(1, Math.round((BAR_WIDTH * numberOf(cells[i]!)) / largest))
        bar(LABEL_WIDTH, y + i * (BAR_HEIGHT + 1), width, color)
        text(LABEL_WIDTH + width + 5, y + i * (BAR_HEIGHT + 1) + 10, cells[i]!, ' font-size="11"')
      }
    }
    y += 20
  }
  const size = `width="${WIDTH}" height="${y + MARGIN}"`
  return `<svg xmlns="http://www.w3.org/2000/svg" ${size} font-family="sans-serif" font-size="13" fill="#1f2328">
<title>Proconsul and Consul 1.16.4</title>
<rect ${size} fill="#fff"/>
${shapes.join('\n')}
</svg>
`
}

const escapeXml = (text: string) => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;')
