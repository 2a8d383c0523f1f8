/** The names by which `consul help` knows the manual's pages. */

/** Turns `guides/ports.md#firewall-rules` into arguments of `consul help`. Some shells would expand a `#`. */
export const topicOf = (link: string): string => link.replace('.md', '').replace('#', ' ')

/** A page that has a name in common with others is chosen in this order. */
const FOLDERS = ['guides/', 'reference/', 'internals/', 'zh-CN/']

export const rankOf = (path: string): number => FOLDERS.findIndex((folder) => path.startsWith(folder))

/** @returns the paths that end in `name`, the likeliest first */
export function pagesNamed(name: string, paths: Iterable<string>): string[] {
  const ending = `/${topicOf(name)}.md`.toLowerCase()
  return [...paths]
    .filter((path) => `/docs/${path}`.toLowerCase().endsWith(ending))
    .sort((a, b) => rankOf(a) - rankOf(b) || a.length - b.length)
}
