/** The messages that the troubleshooting guide quotes. In a quote, `…` stands for a variable part. */
import { readPage } from './pages.ts'

/** The first cells of the tables under the page's headings. */
export const QUOTES: string[] = readPage('docs/guides/troubleshooting.md')
  .split('\n## ')
  .slice(1)
  .flatMap((section) => section.match(/^\| `.*?` \|/gm) ?? [])
  .flatMap((cell) => [...cell.matchAll(/`(.+?)`/g)].map(([, quote]) => quote!))

/** Matches a line that has the quote. */
export function patternOf(quote: string): RegExp {
  const parts = quote
    .split('…')
    .filter(Boolean)
    .map((part) => part.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'))
  return new RegExp(parts.join('.*'))
}
