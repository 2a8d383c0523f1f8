/** The strings about what refers to an ACL object. */
import { defineTexts } from '../../texts/define.ts'

export const useUserTexts = defineTexts({
  en: {
    rule: 'Binding rule',
    rules: 'binding rules',
    acls: 'ACL objects',
    unused: (datacenter: string) => `Nothing in ${datacenter} links to it.`,
    renameHelp:
      'Binding rules grant it by name. Logins by a rule for the old name no longer get it, and may be refused. Logins by a rule for the new name get it.',
  },
  'zh-CN': {
    rule: '绑定规则',
    rules: '绑定规则',
    acls: '访问控制对象',
    unused: (datacenter) => `${datacenter} 中没有对象引用它。`,
    renameHelp: '绑定规则按名称授予它。匹配旧名称的规则将不再授予它，相应的登录可能被拒绝；匹配新名称的规则将授予它。',
  },
})
