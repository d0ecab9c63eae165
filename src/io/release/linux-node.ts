/**
 * The Node.js build for Linux that releases contain, and that install.sh downloads. It is published
 * as the npm packages `node-linux-<arch>`. The hashes are those of their tarballs, in base64
 * (`npm view <package> dist.integrity`).
 */
export const LINUX_NODE = {
  version: '26.15.1',
  sha512: {
    x64: '82fwYN3CqtVzekJVN9X42nvUc15qwR7kfgT0+njmxH/edUbwyqicOE+8pZ0CMxFqb1lZRi6kUjpoN7JQ5fkmLQ==',
    arm64:
      'NK7EaNKQmgpHGI3bk48eZsXdgLUlg5Bj3kFw0xZqdDcNnZqlIZzcmUeR9NmMTIanFSIpVzrcTi9zOzfdFoyxFQ==',
  },
} as const
