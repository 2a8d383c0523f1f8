/** VitePress's settings. scripts/site/build.ts copies this folder beside the pages, and adds the two imports. */
import { anchorOf } from './sections.ts'
import sidebar from './sidebar.json'

/**
 * Chinese has no spaces, so it is indexed by pairs of characters. That finds any word without a dictionary, on
 * which Node.js and a browser might disagree. The browser gets this function as text, so it must be self-contained.
 */
function tokenize(text) {
  const words = text.replace(/\p{sc=Han}/gu, ' ').match(/[\p{L}\p{N}]+/gu) ?? []
  const loneCharacters = text.match(/(?<!\p{sc=Han})\p{sc=Han}(?!\p{sc=Han})/gu) ?? []
  const pairs = Array.from(text.matchAll(/(?=(\p{sc=Han}{2}))/gu), (match) => match[1])
  return [...words, ...loneCharacters, ...pairs]
}

/** The pages are written for GitHub, so Vue must not take their `{{ … }}` for its own templates. */
function renderAsOnGitHub({ renderer: { rules } }) {
  for (const name of ['text', 'code_inline']) {
    const render = rules[name]
    rules[name] = (...args) => render(...args).replaceAll('{{', '&#123;&#123;')
  }
  const { fence } = rules
  rules.fence = (tokens, at, ...rest) =>
    tokens[at].info === 'mermaid'
      ? `<Diagram source="${encodeURIComponent(tokens[at].content)}" />`
      : fence(tokens, at, ...rest)
}

export default {
  title: 'Proconsul',
  description: 'Service discovery, health checks, a key/value store, DNS and a service mesh',
  metaChunk: true,
  markdown: {
    html: false,
    linkify: false,
    attrs: { disable: true },
    languageAlias: { haproxy: 'ini' },
    languages: ['ini'],
    anchor: { slugify: anchorOf },
    config: renderAsOnGitHub,
  },
  // The search index is one chunk, which loads with the first search.
  vite: { build: { chunkSizeWarningLimit: 4096 } },
  themeConfig: {
    nav: [
      { text: 'Quick start', link: '/docs/guides/quick-start' },
      { text: 'All pages', link: '/docs/' },
      { text: '中文', link: '/docs/zh-CN/' },
    ],
    sidebar,
    outline: [2, 3],
    // Both languages share one index, since the reference exists only in English.
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        translations: { button: { buttonText: 'Search / 搜索' } },
        miniSearch: { options: { tokenize }, searchOptions: { combineWith: 'AND' } },
      },
    },
  },
}
