/** Finds the blocks of a PEM text (RFC 7468) in linear time. Text between blocks and unfinished blocks are skipped. */

export interface PemBlock {
  /** For example `CERTIFICATE`. */
  type: string
  /** Everything between the BEGIN and END lines. */
  body: string
  /** The whole block, without a final newline. Its lines end in LF. */
  text: string
}

const FENCE = '-----'
const BEGIN = `${FENCE}BEGIN `

/** RFC 7468 allows CRLF, CR and LF, but OpenSSL finds no block whose lines end in CR. */
export const withLineFeeds = (pem: string) => pem.replace(/\r+\n?/g, '\n')

export function pemBlocks(text: string): PemBlock[] {
  const blocks: PemBlock[] = []
  for (let start = text.indexOf(BEGIN); start >= 0;) {
    const typeEnd = text.indexOf(FENCE, start + BEGIN.length)
    const bodyEnd = typeEnd < 0 ? -1 : text.indexOf(FENCE, typeEnd + FENCE.length)
    if (bodyEnd < 0) break
    const type = text.slice(start + BEGIN.length, typeEnd)
    const endLine = `${FENCE}END ${type}${FENCE}`
    const isWhole = type !== '' && text.startsWith(endLine, bodyEnd)
    const end = isWhole ? bodyEnd + endLine.length : typeEnd
    if (isWhole)
      blocks.push({
        type,
        body: text.slice(typeEnd + FENCE.length, bodyEnd),
        text: withLineFeeds(text.slice(start, end)),
      })
    start = text.indexOf(BEGIN, end)
  }
  return blocks
}

/** Like Go's certificate pool, skips certificates with headers, whose names contain dashes. */
export function certificateBlocks(text: string): PemBlock[] {
  return pemBlocks(text).filter(({ type, body }) => type === 'CERTIFICATE' && body !== '' && !body.includes('-'))
}
