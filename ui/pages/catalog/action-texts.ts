/** The strings of maintenance and deregistration. */
import { defineTexts } from '../../texts/define.ts'

export const useActionTexts = defineTexts({
  en: {
    start: 'Start maintenance',
    startQuestion: (name: string) => `Start maintenance of ${name}?`,
    startHelp: 'The instance is left out of discovery until you end the maintenance. Its process keeps running.',
    startNodeHelp: "All of the node's instances are left out of discovery until you end the maintenance.",
    started: 'Maintenance started',
    reason: 'Reason (optional)',
    end: 'End maintenance',
    endQuestion: (name: string) => `End maintenance of ${name}?`,
    endHelp: 'Discovery then follows the health checks again.',
    ended: 'Maintenance ended',
    deregister: 'Deregister',
    deregisterQuestion: (id: string, node: string) => `Deregister ${id} on ${node}?`,
    deregisterHelp: {
      own: 'The agent removes the instance and its checks. If a configuration file defines it, it returns at the next reload or restart.',
      dead: 'The instance and its checks are removed from the catalog. If its agent comes back, it registers them again. A drain would keep the instance out of service then too.',
      none: 'The instance and its checks are removed from the catalog.',
    },
    mayReturn: (source: string) => `It was registered by ${source}, which may register it again.`,
    deregistered: (id: string) => `${id} deregistered`,
    otherAgent: (node: string) =>
      `The agent on ${node} would register this instance again. To remove it for good, run consul services deregister there. To take it out of service from here, drain it.`,
    drainInstead: 'Drain instead',
    imported: "This instance is imported. Maintenance and deregistration happen in the peer's cluster.",
    server: 'The servers manage this registration. It has no maintenance mode, and cannot be deregistered.',
    needsWrite: (service: string) => `Changing this instance needs a token with service:write on ${service}.`,
  },
  'zh-CN': {
    start: '开始维护',
    startQuestion: (name) => `要开始维护 ${name} 吗？`,
    startHelp: '结束维护之前，此实例会从服务发现中排除。其进程继续运行。',
    startNodeHelp: '结束维护之前，此节点的所有实例都会从服务发现中排除。',
    started: '维护已开始',
    reason: '原因（可选）',
    end: '结束维护',
    endQuestion: (name) => `要结束 ${name} 的维护吗？`,
    endHelp: '之后服务发现将重新以健康检查为准。',
    ended: '维护已结束',
    deregister: '注销',
    deregisterQuestion: (id, node) => `要注销 ${node} 上的 ${id} 吗？`,
    deregisterHelp: {
      own: '代理将移除此实例及其检查。如果它由配置文件定义，下次重新加载或重启时会恢复。',
      dead: '此实例及其检查将从目录中移除。如果其代理恢复，会重新注册它们。摘流则在那时仍然有效。',
      none: '此实例及其检查将从目录中移除。',
    },
    mayReturn: (source) => `它由 ${source} 注册，可能会被再次注册。`,
    deregistered: (id) => `已注销 ${id}`,
    otherAgent: (node) =>
      `${node} 上的代理会重新注册此实例。要永久移除它，请在该节点上运行 consul services deregister。要在这里让它停止接收流量，请对它摘流。`,
    drainInstead: '改为摘流',
    imported: '此实例是导入的，维护和注销需在对等集群中进行。',
    server: '此注册由服务器管理，没有维护模式，也不能注销。',
    needsWrite: (service) => `修改此实例需要对 ${service} 具有 service:write 权限的令牌。`,
  },
})
