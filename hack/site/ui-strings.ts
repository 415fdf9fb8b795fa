// The documentation site's UI strings in each language.

interface UiStrings {
  readonly label: string;
  readonly lang: string;
  readonly title: string;
  readonly description: string;
  /** Sidebar label of the home page. */
  readonly home: string;
  readonly theme: Readonly<Record<string, unknown>>;
  readonly search: Readonly<Record<string, unknown>>;
}

interface TranslatedUiStrings extends UiStrings {
  /** Shown above the English text of a page that has no translation. */
  readonly untranslatedNotice: string;
  /** Shown above a translation that is older than its English page. */
  readonly staleNotice: (englishLink: string) => string;
}

export const uiStrings: { readonly en: UiStrings; readonly zh: TranslatedUiStrings } = {
  en: {
    label: "English",
    lang: "en",
    title: "Consul on Alibaba Cloud",
    description: "HashiCorp Consul, highly available, on Alibaba Cloud: a Pulumi program in TypeScript",
    home: "Overview",
    theme: { outline: { level: [2, 3], label: "On this page" }, langMenuLabel: "Language" },
    search: {},
  },
  zh: {
    label: "中文",
    lang: "zh-CN",
    title: "阿里云上的 Consul",
    description: "在阿里云上运行高可用的 HashiCorp Consul：用 TypeScript 写的 Pulumi 程序",
    home: "概览",
    untranslatedNotice: "> 本页仅提供英文版。",
    staleNotice: (englishLink) => `> 本页译文已过期，请以[英文版](${englishLink})为准。`,
    theme: {
      outline: { level: [2, 3], label: "本页内容" },
      docFooter: { prev: "上一篇", next: "下一篇" },
      darkModeSwitchLabel: "外观",
      lightModeSwitchTitle: "切换到浅色",
      darkModeSwitchTitle: "切换到深色",
      sidebarMenuLabel: "目录",
      returnToTopLabel: "回到顶部",
      langMenuLabel: "语言",
      skipToContentLabel: "跳到正文",
      notFound: {
        title: "没有这个页面",
        quote: "链接可能写错了，或者页面已经改名。",
        linkLabel: "回到首页",
        linkText: "首页",
      },
    },
    search: {
      button: { buttonText: "搜索", buttonAriaLabel: "搜索" },
      modal: {
        displayDetails: "显示详情",
        resetButtonTitle: "清除",
        backButtonTitle: "关闭搜索",
        noResultsText: "没有找到",
        footer: { selectText: "打开", navigateText: "选择", closeText: "关闭" },
      },
    },
  },
};

/** The Japanese summary is a single page, so it has no other UI strings. */
export function japaneseStaleNotice(englishLink: string): string {
  return `> このページは最新ではありません。[英語版](${englishLink})を参照してください。`;
}
