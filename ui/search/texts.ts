/** The strings of the search. */
import { counted, defineTexts } from '../texts/define.ts'

export const useTexts = defineTexts({
  en: {
    results: 'Results',
    groups: { services: 'Services', nodes: 'Nodes', keys: 'Keys', pages: 'Pages' },
    failing: 'Failing services',
    instances: (count: number) => counted(count, 'instance'),
    peer: (name: string) => `peer ${name}`,
    showAll: (count: number) => `Show all ${count.toLocaleString('en')}`,
    bestOf: (shown: number, count: number, mayHaveMore: boolean) =>
      `the best ${shown} of ${mayHaveMore ? 'at least ' : ''}${count.toLocaleString('en')} matches`,
    scan: 'Search all keys',
    scanHelp: 'Most keys have only been matched by prefix',
    scanning: (count: number) => `Searched ${count.toLocaleString('en')} keys…`,
    searching: 'Searching…',
    found: (count: number) => counted(count, 'result'),
    nothing: 'No service, node or key matches.',
    anonymous: 'Log in to search what anonymous requests may not read.',
    move: 'move',
    open: 'open',
    close: 'close',
  },
  'zh-CN': {
    results: '结果',
    groups: { services: '服务', nodes: '节点', keys: '键', pages: '页面' },
    failing: '异常的服务',
    instances: (count) => `${count} 个实例`,
    peer: (name) => `对等集群 ${name}`,
    showAll: (count) => `显示全部 ${count.toLocaleString('en')} 项`,
    bestOf: (shown, count, mayHaveMore) =>
      `${mayHaveMore ? '至少' : '共'} ${count.toLocaleString('en')} 个匹配项中最接近的 ${shown} 个`,
    scan: '搜索所有键',
    scanHelp: '目前大多数键只按前缀匹配',
    scanning: (count) => `已搜索 ${count.toLocaleString('en')} 个键…`,
    searching: '正在搜索…',
    found: (count) => `${count} 个结果`,
    nothing: '没有匹配的服务、节点或键。',
    anonymous: '登录后可搜索匿名请求无权读取的内容。',
    move: '选择',
    open: '打开',
    close: '关闭',
  },
})
