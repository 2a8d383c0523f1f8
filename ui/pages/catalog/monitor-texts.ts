/** The strings of leases and external checks. */
import { counted, defineTexts } from '../../texts/define.ts'

export const useMonitorTexts = defineTexts({
  en: {
    lease: {
      checker: 'Watched by',
      last: 'Last renewed',
      next: 'Expires',
      failed: (failed: number, total: number) =>
        `${failed.toLocaleString('en')} of ${counted(total, 'lease')} failed recently. `,
    },
    probe: {
      checker: 'Checked by',
      last: 'Last checked',
      next: 'Next check',
      failed: (failed: number, total: number) =>
        `${failed.toLocaleString('en')} of ${counted(total, 'external check')} failed recently. `,
    },
    deregistration: 'Earliest deregistration',
    problem: (reason: string) => `Problem: ${reason}`,
    soon: 'in a moment',
    incomplete: 'This node has too many checks to show who watches each. Search for one instance, or open it.',
    paused: 'Deregistration is paused',
    pausedHelp:
      'Their instances are critical, but stay registered for now: the cause may be the network or a load balancer.',
  },
  'zh-CN': {
    lease: {
      checker: '监视者',
      last: '上次续约',
      next: '到期',
      failed: (failed, total) => `${total} 个租约中有 ${failed} 个最近失败。`,
    },
    probe: {
      checker: '检查者',
      last: '上次检查',
      next: '下次检查',
      failed: (failed, total) => `${total} 个外部检查中有 ${failed} 个最近失败。`,
    },
    deregistration: '最早注销时间',
    problem: (reason) => `问题：${reason}`,
    soon: '即将',
    incomplete: '此节点的检查过多，无法逐一显示由谁监视。请搜索或打开某个实例。',
    paused: '注销已暂停',
    pausedHelp: '相应实例处于严重状态，但暂时保留注册：原因可能在网络或负载均衡器。',
  },
})
