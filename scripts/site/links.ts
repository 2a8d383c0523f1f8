/** Maps the repository's files, and the links between them, to the site. */
import { dirname, join } from 'node:path'

export const LINK = /\[([^[\]]+)\]\(([^)\s]+)\)/g
export const IMAGE = /\.(png|svg)$/

/** @returns the linked file relative to the repository's root, and the anchor with its `#`, if any */
export function targetOf(link: string, page: string): { file: string; hash: string } {
  const [path, hash = ''] = link.split(/(?=#)/)
  return { file: join(dirname(page), path!), hash }
}

/** A file that is neither Markdown nor an image, such as an example's, gets a page that shows its text. */
export function sitePathOf(file: string): string {
  if (IMAGE.test(file)) return file
  return file.endsWith('.md') ? file.replace(/README\.md$/, 'index.md') : `${file.replaceAll('.', '-')}.md`
}
