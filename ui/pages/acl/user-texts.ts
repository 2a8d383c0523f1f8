/** The strings about what refers to an ACL object. */
import { defineTexts } from '../../texts/define.ts'

export const useUserTexts = defineTexts({
  en: {
    rule: 'Binding rule',
    rules: 'binding rules',
    acls: 'ACL objects',
    policies: 'policies',
    policyWith: (rule: string) => `Policy with ${rule}`,
    policiesUnread: 'Not all policies were checked for a rule that names this role.',
    roleRulesHelp: 'The role rules of policies also go by name, and decide who may hand it out.',
    unused: (datacenter: string) => `Nothing in ${datacenter} links to it.`,
    renameHelp:
      'Binding rules grant it by name. Logins by a rule for the old name no longer get it, and may be refused. Logins by a rule for the new name get it.',
  },
  'zh-CN': {
    rule: '绑定规则',
    rules: '绑定规则',
    acls: '访问控制对象',
    policies: '策略',
    policyWith: (rule) => `含 ${rule} 的策略`,
    policiesUnread: '未能检查所有策略中是否有指定此角色的规则。',
    roleRulesHelp: '策略中的角色规则同样按名称匹配，并决定谁可以分发此角色。',
    unused: (datacenter) => `${datacenter} 中没有对象引用它。`,
    renameHelp: '绑定规则按名称授予它。匹配旧名称的规则将不再授予它，相应的登录可能被拒绝；匹配新名称的规则将授予它。',
  },
})
