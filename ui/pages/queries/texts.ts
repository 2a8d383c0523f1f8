/** The strings of the prepared query pages. */
import { defineTexts } from '../../texts/define.ts'

export const useTexts = defineTexts({
  en: {
    title: 'Prepared queries',
    searchHelp: 'Name, service or ID',
    none: 'No prepared queries',
    noneHelp: 'A prepared query is a stored service lookup, for DNS or HTTP, that can fail over to other datacenters.',
    template: 'Template',
    failover: 'Failover',
    nearest: (count: number) => `${count} nearest`,
    newQuery: 'New prepared query',
    definition: 'Definition',
    tokenHelp: 'The query’s token is shown as "<hidden>". Leave it unchanged to keep the token; this needs acl:write.',
    deleteQuestion: (name: string) => `Delete prepared query ${name}?`,
    deleteHelp: 'Clients that look it up by DNS or HTTP get no answer.',
    renameHelp: 'Clients that look up the old name by DNS or HTTP get no answer.',
    result: 'Result',
    resultHelp: 'Runs the saved definition.',
    run: 'Run',
    lookup: 'Name to look up',
    summary: (count: number, datacenter: string, failovers: number) =>
      `${count} ${count === 1 ? 'instance' : 'instances'} in ${datacenter}${failovers > 0 ? `, after trying ${failovers} failover ${failovers === 1 ? 'target' : 'targets'}` : ''}`,
    noMatch: 'No query matches this name.',
  },
  'zh-CN': {
    title: '预定义查询',
    searchHelp: '名称、服务或 ID',
    none: '没有预定义查询',
    noneHelp: '预定义查询是保存下来的服务查找，可通过 DNS 或 HTTP 使用，并能故障转移到其他数据中心。',
    template: '模板',
    failover: '故障转移',
    nearest: (count) => `最近的 ${count} 个`,
    newQuery: '创建预定义查询',
    definition: '定义',
    tokenHelp: '查询的令牌显示为 "<hidden>"。保持不变即可保留该令牌，这需要 acl:write 权限。',
    deleteQuestion: (name) => `要删除预定义查询 ${name} 吗？`,
    deleteHelp: '通过 DNS 或 HTTP 查找它的客户端将得不到结果。',
    renameHelp: '通过 DNS 或 HTTP 查找旧名称的客户端将得不到结果。',
    result: '结果',
    resultHelp: '运行已保存的定义。',
    run: '运行',
    lookup: '要查找的名称',
    summary: (count, datacenter, failovers) =>
      `${datacenter} 中有 ${count} 个实例${failovers > 0 ? `（尝试了 ${failovers} 个故障转移目标）` : ''}`,
    noMatch: '没有与该名称匹配的查询。',
  },
})
