/** VitePress's default theme, with Mermaid's diagrams and the language of each page. */
import mermaidUrl from '@mermaid-js/tiny/dist/mermaid.tiny.js?url'
import { useRoute } from 'vitepress'
import DefaultTheme from 'vitepress/theme'
import { h, onMounted, ref, useId } from 'vue'
import './tables.css'

let mermaidLoaded

function loadScript(src) {
  return new Promise((onload, onerror) => {
    document.head.append(Object.assign(document.createElement('script'), { src, onload, onerror }))
  })
}

const Diagram = {
  props: ['source'],
  setup(props) {
    const id = useId()
    const svg = ref('')
    onMounted(async () => {
      mermaidLoaded ??= loadScript(mermaidUrl)
      await mermaidLoaded
      svg.value = (await window.mermaid.render(id, decodeURIComponent(props.source))).svg
    })
    return () => h('figure', { innerHTML: svg.value, style: 'background: white' })
  },
}

export default {
  extends: DefaultTheme,
  // The language selects the Chinese forms of characters that Japanese has too.
  Layout: () => h(DefaultTheme.Layout, { lang: useRoute().path.includes('/zh-CN/') ? 'zh-CN' : 'en' }),
  enhanceApp: ({ app }) => void app.component('Diagram', Diagram),
}
