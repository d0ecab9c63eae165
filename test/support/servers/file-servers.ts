import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import express from 'express'
import { onTestFinished } from 'vitest'
import { startListening, startNginx } from './other-proxies.ts'

/** Real web servers that serve a directory on loopback. They stop after the test. */

const TOMCAT_HOME = '/usr/share/tomcat10'
const PACKAGES = {
  nginx: '/usr/sbin/nginx',
  'apache2-bin': '/usr/sbin/apache2',
  'tomcat10-common': TOMCAT_HOME,
  'python3-flask': '/usr/bin/flask',
  gunicorn: '/usr/bin/gunicorn',
  rclone: '/usr/bin/rclone',
}

/** The reason to skip the tests, if a program is missing. */
export function findMissingServers() {
  const missing = Object.keys(PACKAGES).filter((name) => !existsSync(PACKAGES[name]))
  if (missing.length === 0) return undefined
  return `web servers are missing (apt-get install ${missing.join(' ')})`
}

export function writeFiles(files, root = mkdtempSync(join(tmpdir(), 'piko-files-'))) {
  for (const [name, text] of Object.entries<string>(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), text)
  }
  return root
}

/** Apache with WebDAV and compression. */
export async function startApache(root) {
  return startListening(PACKAGES['apache2-bin'], (port, directory) => {
    const modules = ['mpm_event', 'authz_core', 'dir', 'dav', 'dav_fs', 'deflate'].map(
      (name) => `LoadModule ${name}_module /usr/lib/apache2/modules/mod_${name}.so`,
    )
    const conf = `${modules.join('\n')}
      Listen 127.0.0.1:${port}
      ServerName localhost
      PidFile pid
      ErrorLog /dev/null
      DavLockDB locks
      AllowEncodedSlashes On
      SetOutputFilter DEFLATE
      DocumentRoot ${root}
      <Directory ${root}>
        Dav On
      </Directory>
    `
    writeFiles({ conf }, directory)
    return ['-X', '-d', directory, '-f', 'conf']
  })
}

/** Tomcat with its most lenient settings. */
async function startTomcat(root) {
  return startListening('java', (port, directory) => {
    const server = `<Server port="-1"><Service name="s">
      <Connector address="127.0.0.1" port="${port}" encodedSolidusHandling="decode"
        allowBackslash="true" relaxedPathChars="\\" />
      <Engine name="e" defaultHost="h"><Host name="h"><Context path="" docBase="${root}" /></Host>
      </Engine></Service></Server>`
    const name = '<servlet-name>files</servlet-name>'
    const web = `<web-app><servlet>${name}
      <servlet-class>org.apache.catalina.servlets.DefaultServlet</servlet-class></servlet>
      <servlet-mapping>${name}<url-pattern>/</url-pattern></servlet-mapping></web-app>`
    writeFiles({ 'conf/server.xml': server, 'conf/web.xml': web }, directory)
    return [
      '-XX:TieredStopAtLevel=1',
      '-Dtomcat.util.scan.StandardJarScanFilter.jarsToSkip=*',
      `-Dcatalina.base=${directory}`,
      `--class-path=${TOMCAT_HOME}/bin/*:${TOMCAT_HOME}/lib/*`,
      'org.apache.catalina.startup.Bootstrap',
    ]
  })
}

async function startFlask(root) {
  const app = `import flask\napp = flask.Flask("app", "", ${JSON.stringify(root)})\n`
  const prepare = (port, directory) => {
    writeFiles({ 'app.py': app }, directory)
    return ['--bind', `127.0.0.1:${port}`, '--chdir', directory, '--threads=2', 'app:app']
  }
  return startListening(PACKAGES.gunicorn, prepare, 'SIGINT')
}

/** Express with a route, which ignores case, and with static files. */
async function startExpress(root) {
  const server = express()
    .set('env', 'test')
    .use('/admin', express.static(join(root, 'admin')))
    .use(express.static(root))
    .listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return server.address()
}

export const FILE_SERVERS = {
  nginx: async (root) =>
    startNginx('', [
      `root ${root}; error_log /dev/null; dav_methods PUT COPY MOVE;`,
      // A common mistake: without its slash, this location also matches `/static../admin`.
      `location /static { alias ${root}/open/; }`,
    ]),
  Apache: startApache,
  Tomcat: startTomcat,
  Express: startExpress,
  'Flask on gunicorn': startFlask,
  'nginx before Express, which decodes twice': async (root) => {
    const { port } = await startExpress(root)
    const location = `location / { proxy_pass http://127.0.0.1:${port}$uri; }`
    return startNginx('', ['error_log /dev/null;', location])
  },
}
