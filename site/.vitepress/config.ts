import { join } from 'node:path'
import { slug } from 'github-slugger'
import { defineConfig } from 'vitepress'
import { renderLikeGitHub } from './github-markdown.ts'
import { LinkedFiles } from './linked-files.ts'
import { SEARCH_OPTIONS } from './search-options.ts'
import { readSidebar } from './sidebar.ts'

const REPOSITORY = join(import.meta.dirname, '../..')
const MODULES = join(REPOSITORY, 'site/node_modules')
const LOGO = { light: '/assets/images/logo-light.svg', dark: '/assets/images/logo-dark.svg' }
const WIDE_TABLE_PAGE = /^docs\/reference\/(server|agent|forward|metrics)\b/
const linkedFiles = new LinkedFiles(REPOSITORY, Object.values(LOGO))

/** The site mirrors the repository's layout, so the same relative links work here and on GitHub. */
export default defineConfig({
  title: 'Piko',
  description:
    'A tunnel for production traffic to customer networks, BYOC and devices, ' +
    'as a cluster that is simple to host on Kubernetes.',
  // GitHub Pages serves a project's site under /<repository>/.
  base: `${process.env['DOCS_BASE_PATH'] ?? ''}/`,
  srcDir: REPOSITORY,
  srcExclude: ['build/**', 'coverage/**'],
  outDir: join(REPOSITORY, 'build/site'),
  cacheDir: join(MODULES, '.cache'),
  rewrites: (path) => path.replace(/README\.md$/, 'index.md'),
  ignoreDeadLinks: 'localhostLinks',
  // Screenshots follow the system's color scheme, so the theme must too.
  appearance: 'force-auto',
  metaChunk: true,
  markdown: {
    anchor: { slugify: slug },
    attrs: { disable: true },
    config: (markdown) => {
      renderLikeGitHub(markdown)
      linkedFiles.collectFrom(markdown)
    },
  },
  transformPageData: ({ relativePath, frontmatter }) => {
    if (WIDE_TABLE_PAGE.test(relativePath)) frontmatter['pageClass'] = 'stacked-tables'
  },
  buildEnd: ({ outDir }) => linkedFiles.copyTo(outDir),
  themeConfig: {
    logo: { ...LOGO, alt: 'Piko' },
    siteTitle: false,
    nav: [
      { text: 'Quickstart', link: '/docs/getting-started' },
      { text: 'All pages', link: '/docs/' },
      { text: 'Changelog', link: '/CHANGELOG' },
    ],
    sidebar: readSidebar(join(REPOSITORY, 'docs/README.md')),
    outline: [2, 3],
    search: { provider: 'local', options: SEARCH_OPTIONS },
  },
  vite: {
    // The pages are outside this directory, so they cannot resolve its node_modules.
    resolve: {
      alias: {
        'vue/server-renderer': join(
          MODULES,
          '@vue/server-renderer/dist/server-renderer.esm-bundler.js',
        ),
        vue: join(MODULES, 'vue/dist/vue.runtime.esm-bundler.js'),
      },
    },
    // The search index is one large chunk, which loads when the search dialog opens.
    build: { chunkSizeWarningLimit: 2_000 },
  },
})
