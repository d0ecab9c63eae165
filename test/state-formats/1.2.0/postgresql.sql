--
-- PostgreSQL database dump
--

\restrict Hud81BKqTT4WYMwhs7kDEUDPval0ubgsGkX3TNCdFCHWsrDJzlj1sHKtahBc4lC

-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: piko_merge(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.piko_merge() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog'
    AS $$
  DECLARE
    dump text := coalesce(current_setting('piko.dump', true), '');
    head bigint;
  BEGIN
    PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true);
    IF TG_LEVEL = 'STATEMENT' THEN
      UPDATE piko_head SET revision = greatest(revision, (SELECT max(revision) FROM piko_records));
      IF current_setting('piko.warned', true) IS DISTINCT FROM 'on' THEN
        RAISE WARNING 'agents and tenants that were removed after this dump may return'
          USING HINT = 'Check piko device list and piko tenant list.';
        PERFORM set_config('piko.warned', 'on', false);
      END IF;
      RETURN NULL;
    ELSIF TG_OP = 'UPDATE' THEN
      UPDATE piko_head SET revision = revision + 1 RETURNING revision INTO NEW.revision;
    ELSIF TG_TABLE_NAME = 'piko_format' THEN
      IF EXISTS (SELECT FROM piko_format WHERE format >= NEW.format) THEN RETURN NULL; END IF;
    ELSIF TG_TABLE_NAME = 'piko_head' THEN
      IF EXISTS (SELECT FROM piko_head) THEN RETURN NULL; END IF;
    ELSIF TG_TABLE_NAME = 'piko_cluster' THEN
      IF EXISTS (SELECT FROM piko_cluster WHERE mark = NEW.mark) THEN
        PERFORM set_config('piko.dump', 'own', false);
        RETURN NULL;
      ELSIF EXISTS (SELECT FROM piko_cluster) THEN
        IF dump <> 'own' THEN PERFORM set_config('piko.dump', 'other', false); END IF;
        RETURN NULL;
      END IF;
      PERFORM set_config('piko.dump', 'own', false);
    ELSIF dump NOT IN ('', 'own') THEN
      RAISE 'this dump is of a cluster with another cluster.secret' USING HINT =
        'To add its rows all the same, begin the session with: SET piko.dump = own';
    ELSIF TG_TABLE_NAME = 'piko_usage' THEN
      DELETE FROM piko_usage WHERE id = NEW.id
        AND (weight, open_at_ms IS NULL, coalesce(open_at_ms, 0))
          < (NEW.weight, NEW.open_at_ms IS NULL, coalesce(NEW.open_at_ms, 0));
      IF EXISTS (SELECT FROM piko_usage WHERE id = NEW.id) THEN RETURN NULL; END IF;
    ELSE
      -- The head moves once, after the statement: an update for each row takes quadratic time.
      SELECT revision INTO head FROM piko_head FOR UPDATE;
      NEW.revision := 1 + greatest(0, head, (
        SELECT revision FROM piko_records ORDER BY revision DESC LIMIT 1));
      DELETE FROM piko_records WHERE id = NEW.id
        AND coalesce(substring(record FROM ',"counter":([0-9]+)')::numeric, 0) < coalesce(substring(NEW.record FROM ',"counter":([0-9]+)')::numeric, 0);
      IF EXISTS (SELECT FROM piko_records WHERE id = NEW.id) THEN RETURN NULL; END IF;
    END IF;
    RETURN NEW;
  END $$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: piko_cluster; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_cluster (
    mark text NOT NULL
);


--
-- Name: piko_format; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_format (
    format integer NOT NULL
);

ALTER TABLE ONLY public.piko_format REPLICA IDENTITY FULL;


--
-- Name: piko_head; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_head (
    revision bigint NOT NULL,
    since_ms bigint
);

ALTER TABLE ONLY public.piko_head REPLICA IDENTITY FULL;


--
-- Name: piko_records; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_records (
    id bytea NOT NULL,
    kind text NOT NULL,
    revision bigint NOT NULL,
    kept_until_ms bigint,
    record text NOT NULL
);


--
-- Name: piko_usage; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_usage (
    id text NOT NULL COLLATE pg_catalog."C",
    node_id text,
    since_ms bigint NOT NULL,
    open_at_ms bigint,
    weight numeric NOT NULL,
    bucket text NOT NULL
);


--
-- Data for Name: piko_cluster; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_cluster VALUES ('b78c6cb58bb138b4fe100139000e8222');


--
-- Data for Name: piko_format; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_format VALUES (1);


--
-- Data for Name: piko_head; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_head VALUES (65, 1799067692601);


--
-- Data for Name: piko_records; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_records VALUES ('\xa05929086729acdb1b9bd20a90d0ed1dbc57dc24719a05421c94320367d7da19', 'release-rollback', 1, 1833282093000, '{"kind":"release-rollback","key":"0.9.1/21be7179325d0ba1/2a27e96c55ae43ca","counter":1799067692877,"nodeId":"n1","value":{"jws":"eyJhbGciOiJFUzI1NiIsImtpZCI6IjIxYmU3MTc5MzI1ZDBiYTEifQ.cGlrbyByb2xsYmFjayBzdGF0ZW1lbnQgMQp7InZlcnNpb24iOiIwLjkuMSIsImZyb20iOlsiMDQ0YTc1NmMwOTM1NmViMWZlYzNkY2ZmZTYxODdiODkxMDNkY2NlZDI2OGRkZTM5MzVlNmFiMDA3YmY1NmJjZiJdLCJ0byI6W3sidmVyc2lvbiI6IjAuOS4wIiwic2hhMjU2IjoiZDBiOWVjY2YxNzVlMDZjYTQyOWViNDkwMzRkNzUwZWQyNzBlYmNmY2I3Y2QwMWY2NzM3ZDExNDk4MDVhN2Y5OSJ9XSwiZXhwIjoxODAxNjU5NjkzfQ.jlXAfqX9S4zhuIlX0I96xs4jB5MzAC2nBOt8n4SiXpA5Mte6WaS3aS9LjkPoI3h5gi16KMQF5ffvandDyTVcIQ","endsAtMs":1801659693000},"expiresAtMs":1833282093000,"keptUntilMs":1833282093000}');
INSERT INTO public.piko_records VALUES ('\x0a32d842f7e7de6de44eb63a4e9674ee74c92740dc4fdfdc5d3df0a0e80e2c92', 'release-withdrawal', 2, NULL, '{"kind":"release-withdrawal","key":"0.9.2","counter":1799067693180,"nodeId":"n1","value":{}}');
INSERT INTO public.piko_records VALUES ('\x86ad6b8ee09866521167ff65e95a4c786a4c2abc360b4a664b493a5c73dff264', 'release-signature', 3, 1804251693000, '{"kind":"release-signature","key":"0.9.2/21be7179325d0ba1","counter":1799067693181,"nodeId":"n1","keptUntilMs":1804251693000}');
INSERT INTO public.piko_records VALUES ('\xc74e3f40e766cbb215c74054a2683c0d41912fa26af4f51d56cb7db8f1900db1', 'release-signature', 4, 1804251696000, '{"kind":"release-signature","key":"1.2.0/21be7179325d0ba1","counter":1799067695223,"nodeId":"n1","value":{"jws":"eyJhbGciOiJFUzI1NiIsImtpZCI6IjIxYmU3MTc5MzI1ZDBiYTEifQ.cGlrbyByZWxlYXNlIG1hbmlmZXN0IDEKeyJ2ZXJzaW9uIjoiMS4yLjAiLCJmaWxlcyI6W3sibmFtZSI6InBpa29fMS4yLjAuY2pzIiwicGxhdGZvcm0iOiJub2RlIiwic2l6ZSI6NDM1Nzc4Nywic2hhMjU2IjoiNDJjZjRjNTgwNzVhZDQ2NzI2ZWIzNGNiNTI5YjRkNWI2MDcxMzEyZWFkODYxNWVkOGRlMTA4N2VlY2EyNDVhOCJ9XSwiZXhwIjoxODAxNjU5Njk2fQ.YordScrwMDyEXVrnPAbHWSV8IBcz4KZpMvIDPWfzlu3hVzjRFGarwq9f73quhOZfqVQv16uwKuJMV-CapqGZMg","endsAtMs":1801659696000},"expiresAtMs":1804251696000,"keptUntilMs":1804251696000}');
INSERT INTO public.piko_records VALUES ('\xf03fbdc15f21d44ba76aafcc21bfde02626b05d3e88152850d07f225c96124f8', 'tenant', 5, NULL, '{"kind":"tenant","key":"acme","counter":1799067694688,"nodeId":"n1","value":{"sinceMs":1799067694687,"settings":{"auth":{"hmac_secret_key":"a-key-of-the-tenant-acme-for-tests-only-01"},"domains":["acme.example.com"],"limits":{"endpoints":3,"connections":5,"requests_in_flight":7,"bytes_per_second":1000000}},"incarnation":"75267ded-9f3f-4af1-9de4-86fbcfe4075a"}}');
INSERT INTO public.piko_records VALUES ('\x3d9cb0a300c30acc7602b3847778f4c0b978e0a3f25bbe2bec1ead85d2c700d6', 'tenant', 6, 1801659694707, '{"kind":"tenant","key":"gone","counter":1799067694707,"nodeId":"n1","keptUntilMs":1801659694707}');
INSERT INTO public.piko_records VALUES ('\x4ad087e922cfe14537ce0597a787e9dc2d3c6efcff2d3cb4bd0f679910691ea0', 'tenant', 7, NULL, '{"kind":"tenant","key":"reused","counter":1799067695004,"nodeId":"n1","value":{"sinceMs":1799067695004,"settings":{},"incarnation":"456c63ef-5023-4b53-95ce-6dedcbc8d679"}}');
INSERT INTO public.piko_records VALUES ('\xdcd1282022d284ae4d2feec693f069b79dbc1a7c46920121b19114fc800aca31', 'tenant-deletion', 8, NULL, '{"kind":"tenant-deletion","key":"gone","counter":1799067694710,"nodeId":"n1","value":{"atMs":1799067694710,"tombstone":1799067694707,"fileRules":[]}}');
INSERT INTO public.piko_records VALUES ('\xe25170a6ad11a5507e71062f935c3a0a7608f3da2cc5e0ef893acd024c419793', 'tenant-deletion', 9, NULL, '{"kind":"tenant-deletion","key":"reused","counter":1799067694858,"nodeId":"n1","value":{"atMs":1799067694858,"tombstone":1799067694857,"fileRules":[]}}');
INSERT INTO public.piko_records VALUES ('\x1c0d86f931ebf6f649f68d1d4cba6a71f97ecafba1566249aa714d68630d3971', 'revocation', 10, NULL, '{"kind":"revocation","key":"jti:stolen","counter":1799067694719,"nodeId":"n1","value":{"sinceMs":1799067694718}}');
INSERT INTO public.piko_records VALUES ('\x330c8d7c96221e75f6a4068547b190bddab78e7ddb99e2525a7a18c6ffe92120', 'revocation', 11, NULL, '{"kind":"revocation","key":"acme/sub:lost-device","counter":1799067707225,"nodeId":"n1","value":{"sinceMs":1799067707224}}');
INSERT INTO public.piko_records VALUES ('\xc23daf3d4a247bfaaffbc17dc0fd80b330ef0de8f9042e213fea88fea9fc97f5', 'revocation', 12, 7258118400000, '{"kind":"revocation","key":"jti:found","counter":1799067707235,"nodeId":"n1","keptUntilMs":7258118400000}');
INSERT INTO public.piko_records VALUES ('\x6b23c21abaced45e5a974bd3cec8953ecb47e080c6380512ad68e3f2e6223426', 'block', 13, 1799071294734, '{"kind":"block","key":"shop","counter":1799067694735,"nodeId":"n1","value":{"sinceMs":1799067694734,"reason":"abuse"},"expiresAtMs":1799071294734,"keptUntilMs":1799071294734}');
INSERT INTO public.piko_records VALUES ('\x1f4f6961f2846ca79a7b7ab7726143945b4bf688ae1cfcf1e910555dcfd2238a', 'block', 14, 1799071294742, '{"kind":"block","key":"blog","counter":1799067694742,"nodeId":"n1","value":{"sinceMs":1799067694742},"expiresAtMs":1799071294742,"keptUntilMs":1799071294742}');
INSERT INTO public.piko_records VALUES ('\xe6144018655a2e065431743f12bbdd5eb35bbf15d748e48ed8180e3df7039c50', 'capture', 15, 1799071594746, '{"kind":"capture","key":"wiki","counter":1799067694746,"nodeId":"n1","value":{"id":"f9a64fce-ddf2-4d62-a441-d7be4b7ec674","sinceMs":1799067694746,"untilMs":1799067994746},"expiresAtMs":1799071594746,"keptUntilMs":1799071594746}');
INSERT INTO public.piko_records VALUES ('\xd9aac56016ad82da6cee922e2158dc387197e32751a47f07d5ba9c2050d2ab86', 'share', 16, 1830603694757, '{"kind":"share","key":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa","counter":1799067694758,"nodeId":"n1","value":{"sinceMs":1799067694757,"weight":7,"priority":1},"expiresAtMs":1830603694757,"keptUntilMs":1830603694757}');
INSERT INTO public.piko_records VALUES ('\x666c38ec84b35576d177b7925448349e9af4806524d76df35fe8f342150eddcc', 'service', 17, NULL, '{"kind":"service","key":"db","counter":1799067694765,"nodeId":"n1","value":{"via":"site","target":"db.test:5432","protocol":"tcp","sinceMs":1799067694764}}');
INSERT INTO public.piko_records VALUES ('\xc66bd15d152ff6df4732db848119058ed4dc7ce1aa917f1a92ce811cfd3ef054', 'service', 18, NULL, '{"kind":"service","key":"crm","counter":1799067694786,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","serverName":"crm.internal","rootCas":"-----BEGIN CERTIFICATE-----\nMIIBjjCCATWgAwIBAgIIPrCFI20K1TswCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNzc0NDIzMCAXDTI3MDEwNDEzMDEzMloYDzIwNTcwMTA0\nMTMwMTMyWjAgMR4wHAYDVQQDExVQZWJibGUgUm9vdCBDQSA3NzQ0MjMwWTATBgcq\nhkjOPQIBBggqhkjOPQMBBwNCAARrYqFRA3A95oQlAdsmRBHBBJDW6w0IOeaIzKiV\nEsZlEcbEaL6ATRe2ZwRmThFW6tb9k1D67xEQPH27SjMDRyTNo1cwVTAOBgNVHQ8B\nAf8EBAMCAoQwEwYDVR0lBAwwCgYIKwYBBQUHAwEwDwYDVR0TAQH/BAUwAwEB/zAd\nBgNVHQ4EFgQUoJiZekvMD94koXSw31gN7P7QyXAwCgYIKoZIzj0EAwIDRwAwRAIg\ncLNPx62p0cZCm7YaaiyMtaz0iATkNlIOs3XamzcpJZYCIF1NQ4jzGP6L0W/V2ZoQ\npHZQvKwm4XMLz7Vq9I5aPwRZ\n-----END CERTIFICATE-----\n","sinceMs":1799067694785}}');
INSERT INTO public.piko_records VALUES ('\x8a252a3317d9ed4f6edfab002bf937d9e53286b64198812f2d9a1169d3a4fb97', 'service', 19, NULL, '{"kind":"service","key":"printer","counter":1799067694794,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","insecureSkipVerify":true,"sinceMs":1799067694793}}');
INSERT INTO public.piko_records VALUES ('\x504fb7708744ab0cf7b8472dd47b05c78650b7aedbdca16b12502f00e6c71a28', 'port', 20, NULL, '{"kind":"port","key":"12545","counter":1799067694802,"nodeId":"n1","value":{"endpointId":"ssh","tenantId":"acme","incarnation":"75267ded-9f3f-4af1-9de4-86fbcfe4075a","networks":["192.0.2.0/24"],"isPublic":false,"untilMs":1799071294801}}');
INSERT INTO public.piko_records VALUES ('\xf9bba8e2674b354447e8103e310a48be729926b4eaa5ec4f77cf52e9162607ce', 'access-rule', 21, NULL, '{"kind":"access-rule","key":"docs","counter":1799067694815,"nodeId":"n1","value":{"endpoint":"www","tenant":"","settings":{"path":"/docs","networks":["192.0.2.0/24"],"rate":"10/s","allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\x237971de343e39c4d06e1bd9b992d412ec2a9bbc8ab67b5a3971291949e4dae5', 'access-rule', 22, NULL, '{"kind":"access-rule","key":"pumps","counter":1799067694821,"nodeId":"n1","value":{"endpoint":"pump-*","tenant":"","settings":{"allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\xb7a3821145e707373d14d47ba1613a74191ec07f4464dd366e191475405becbf', 'access-rule', 23, NULL, '{"kind":"access-rule","key":"crm","counter":1799067694841,"nodeId":"n1","value":{"endpoint":"crm","tenant":"","settings":{"allow":["forward"],"forward_url":"http://127.0.0.1:9/auth","forward_headers":["Authorization"]}}}');
INSERT INTO public.piko_records VALUES ('\x37bf1815b38be376962f6575ab77d0c35c63d917f5a0721bd23a882911134200', 'access-rule', 24, NULL, '{"kind":"access-rule","key":"ops","counter":1799067694846,"nodeId":"n1","value":{"endpoint":"ops","tenant":"acme","settings":{"allow":["token"],"claims":{"realm_access/roles":["ops"],"email":["*@example.com"]}}}}');
INSERT INTO public.piko_records VALUES ('\xc6a5381f6692d03647477d4f226a5056e6afd080a0e5feb46e1e632c1c4907bf', 'access-rule', 25, NULL, '{"kind":"access-rule","key":"inherited","counter":1799067694854,"nodeId":"n1","value":{"endpoint":"old","tenant":"reused","settings":{"allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\xf98edd003f2322e674b70ae0a07986608f705f09cc6e63acfab9914cf18da53f', 'access-rule', 26, NULL, '{"kind":"access-rule","key":"renewed","counter":1799067695010,"nodeId":"n1","value":{"endpoint":"new","tenant":"reused","settings":{"allow":["public"]},"tenantDeletedAtMs":1799067694858}}');
INSERT INTO public.piko_records VALUES ('\xc3b2034a4a47d9deef43dc9d96807ce45a8b2d60221eed040b0592b2465a85a6', 'tenant-reuse', 27, NULL, '{"kind":"tenant-reuse","key":"reused","counter":1799067695002,"nodeId":"n1","value":{"atMs":1799067695002}}');
INSERT INTO public.piko_records VALUES ('\xab6875ce313436a8c280bc131801d411defebda029bcce8232d62551e256536f', 'rollout', 28, NULL, '{"kind":"rollout","key":"canary","counter":1799067695242,"nodeId":"n1","value":{"version":"1.2.0","percent":100,"paused":false,"attempt":1}}');
INSERT INTO public.piko_records VALUES ('\x1c0a087034de6d1827b76c93dedf291e1f950cf0152aae15a72287c64457ab04', 'rollout', 29, NULL, '{"kind":"rollout","key":"default","counter":1799067695248,"nodeId":"n1","value":{"version":"1.2.0","percent":10,"paused":true,"attempt":0}}');
INSERT INTO public.piko_records VALUES ('\xf3c9d5b18bae87ec135090db39622893f942316ce0fea15dd85501325d0a338d', 'agent-signing-key', 30, NULL, '{"kind":"agent-signing-key","key":"5bd0f73179cfbcd3","counter":1799067695253,"nodeId":"n1","value":{"secret":"QPLWCL5fJA3FFgBOxkk1PCpWCmVOybjxF-atUYXo3NY","createdAtMs":1799067695253}}');
INSERT INTO public.piko_records VALUES ('\xaf34c79d4d985a820c4b457c2c0c03a0ff0f76b94cee4ceab078c26f4c419b40', 'join-key', 31, 1799758895252, '{"kind":"join-key","key":"192b31265d87432d","counter":1799067695254,"nodeId":"n1","value":{"hash":"192b31265d87432de86db8f10308cd822e5559989627cffeeeb47fdb98478985","names":"pump-*","listen":["{name}","{name}--*"],"shared":["pumps"],"reenroll":"approve","uses":10,"tenantId":"","labels":{"site":"north"},"needsApproval":true,"createdAtMs":1799067695252,"endsAtMs":1799154095252},"expiresAtMs":1799758895252,"keptUntilMs":1799758895252}');
INSERT INTO public.piko_records VALUES ('\xe1f2a4b1cc82812c189b9c2f551ca7b324809c190bb80e846706d9d8a95b6a6e', 'join-key', 32, 1799758895258, '{"kind":"join-key","key":"2a5063b58a1d2d5d","counter":1799067695259,"nodeId":"n1","value":{"hash":"2a5063b58a1d2d5df720e3376da474e8d1eebf9ffbbf99f43d7ac4cfe5d522e4","names":"till-1","listen":["{name}","{name}-*"],"shared":[],"reenroll":"never","uses":1,"tenantId":"acme","labels":{},"needsApproval":true,"tenantIncarnation":"75267ded-9f3f-4af1-9de4-86fbcfe4075a","createdAtMs":1799067695258,"endsAtMs":1799154095258},"expiresAtMs":1799758895258,"keptUntilMs":1799758895258}');
INSERT INTO public.piko_records VALUES ('\xa7d5e5b6189e15a7bd214ef7ecd4a575d20f73d949f232ce50fbb4658b9be8a3', 'agent', 33, NULL, '{"kind":"agent","key":"acme/till-1","counter":1799067695439,"nodeId":"n1","value":{"publicKey":"dwzbJUYh01_BDZkiEiE60gd_SLbmaUPT97E7NilbRBw","state":"pending","labels":{},"listen":["till-1","till-1-*"],"joinKeyId":"2a5063b58a1d2d5d","enrolledAtMs":1799067695434,"tenantIncarnation":"75267ded-9f3f-4af1-9de4-86fbcfe4075a","waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\xe6d179cc0849602e010d5cb8ac22bf413eb08e581e80e9d56679cc1d057c26ef', 'agent', 34, NULL, '{"kind":"agent","key":"pump-5","counter":1799067696271,"nodeId":"n1","value":{"publicKey":"wknzvlFN9W7No0B33MhYCqMuGyLZmJynr9o-MRNBx4k","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"192b31265d87432d","enrolledAtMs":1799067696267,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x688def6e2f97ee6920b746916a0e75ce3ed770828eb0b04f494f34bed4a5198d', 'agent', 35, NULL, '{"kind":"agent","key":"pump-3","counter":1799067695881,"nodeId":"n1","value":{"publicKey":"bJsZCZol9IfJn9A7jK20seSDC88SWpdu7nSDeNf_jnw","state":"removed","labels":{"site":"north"},"listen":["pump-3","pump-3--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"192b31265d87432d","enrolledAtMs":1799067695848,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x12b0b27e64a4484ad748ff9754d38da4e155c0b5ae588117e18706095bc609b8', 'agent', 36, 1801659696321, '{"kind":"agent","key":"pump-4","counter":1799067697092,"nodeId":"n1","keptUntilMs":1801659696321}');
INSERT INTO public.piko_records VALUES ('\xc5408102b41ff15ad141514f71baccdafd8b8108f389509d9b13703d608b7f66', 'agent', 37, NULL, '{"kind":"agent","key":"pump-6","counter":1799067696497,"nodeId":"n1","value":{"publicKey":"LWTgeeZaP-T--TS67Szg5MRuLCGfEnFWBYWW4_q74ZU","state":"approved","labels":{"site":"north"},"listen":["pump-6","pump-6--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"192b31265d87432d","enrolledAtMs":1799067696492}}');
INSERT INTO public.piko_records VALUES ('\x2171baf6bf4ddbefe2450b00f07d2abbcee12fc05bfb8768462b3a9a14890438', 'agent', 38, NULL, '{"kind":"agent","key":"pump-1","counter":1799067700060,"nodeId":"n1","value":{"publicKey":"QOfTLNBvoYlWUiqF-qSqjShrV4FO96QK38wfECXBiNA","state":"approved","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"192b31265d87432d","enrolledAtMs":1799067700055}}');
INSERT INTO public.piko_records VALUES ('\xf3cc15bc44bf48793822ef3ba0f840f005c2208428fb446187387b3730bddd75', 'agent', 39, NULL, '{"kind":"agent","key":"pump-2","counter":1799067695641,"nodeId":"n1","value":{"publicKey":"f5MzWci9GZpG7EwLuY2kYH3C3V8jvGmAqJil5PRaAWQ","state":"approved","labels":{"site":"north"},"listen":["pump-2","pump-2--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"192b31265d87432d","enrolledAtMs":1799067695636}}');
INSERT INTO public.piko_records VALUES ('\x5457f32ecc485930f9fa16a899fc6b7658a86e867153ff14527a77bd120b193c', 'agent-removal', 40, NULL, '{"kind":"agent-removal","key":"pump-3 1799067695848","counter":1799067696309,"nodeId":"n1","value":{}}');
INSERT INTO public.piko_records VALUES ('\x538bcc638f8109f60614e68790f8a49ed3b5550514c0833dd07401eb67738389', 'agent-removal', 41, 1801659696325, '{"kind":"agent-removal","key":"pump-4 1799067696058","counter":1799067696325,"nodeId":"n1","keptUntilMs":1801659696325}');
INSERT INTO public.piko_records VALUES ('\x19848b778a5f1a91524bf6dc8e9a0e2a223b3535a01a7a6545e8e5495b9523a9', 'cleared-agent', 42, 1799240495252, '{"kind":"cleared-agent","key":"pump-4 1799067696058 0js6Xs6UNS53wdrSMy12oFJsdXl6mormZx8Mwcz9338","counter":1799067696318,"nodeId":"n1","value":{"joinKeyId":"192b31265d87432d"},"expiresAtMs":1799240495252,"keptUntilMs":1799240495252}');
INSERT INTO public.piko_records VALUES ('\xfb48e245afef9c213fb9d8cc736a5bd34223fe6da65300abcbb175e3d97079b2', 'acme-account', 43, NULL, '{"kind":"acme-account","key":"765da60b384f029780c230a4ab2351a97bf96120f52dd768409a4f3ab01025ab","counter":1799067699704,"nodeId":"n1","value":{"key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgsTi9XKo3daV1x1MJ\nvaxs5k4vizS0OUCkACTaGoY9gaahRANCAAQe/h7Y24/K7yvBMUvKuIl2BW8PA33X\nZj53LtFDFDIra3htoKTcbpaw07A2m0oVoZamtVzZepSjPZAQ/a6jAux2\n-----END PRIVATE KEY-----\n","url":"https://127.0.0.1:45545/my-account/fdb5d08caf68115","replacedMs":1799067699704}}');
INSERT INTO public.piko_records VALUES ('\xf95edd472bfc855a791887ff8533797a7ba46fbf677f63092467c7c97e3756d0', 'acme-request', 44, 1799154099758, '{"kind":"acme-request","key":"pump-6.piko.test","counter":1799067699758,"nodeId":"n1","value":{"id":"2e5c4c8d-b727-43ba-949a-f5009fffa67c","certificate":"pump-6.piko.test 0"},"expiresAtMs":1799154099758,"keptUntilMs":1799154099758}');
INSERT INTO public.piko_records VALUES ('\x5fec715105aabe6451c2328c211d7a569be3081cdb3620e7dee98d67668acb30', 'acme-request', 45, 1799154102891, '{"kind":"acme-request","key":"pump-1.piko.test","counter":1799067702891,"nodeId":"n1","value":{"id":"f6ecc924-996d-486e-9ddf-46170864d24d","certificate":"pump-1.piko.test 1799067702683"},"expiresAtMs":1799154102891,"keptUntilMs":1799154102891}');
INSERT INTO public.piko_records VALUES ('\x2c002f33a12dd7ad461f69c4ea98caa26afcf18ca2c54fff9a274c950a7c4443', 'acme-progress', 46, 1799672499533, '{"kind":"acme-progress","key":"pump-6.piko.test","counter":1799067699811,"nodeId":"n1","value":{"directory":"https://127.0.0.1:45545/dir","replacesMs":0,"admittedMs":1799067699533,"tenantId":"","failures":2,"challenge":"tls-alpn-01","settings":"503c1586e4f8c9fa9a791c930f9f4daa71d0d77bc497f975bb6e009cefafb43e","validationsFullMs":1799068419738,"error":"the authority responded with 429: rateLimited: too many","retryMs":1799154099810,"failedValidations":1,"requestId":"2e5c4c8d-b727-43ba-949a-f5009fffa67c","isLimited":true},"expiresAtMs":1799672499533,"keptUntilMs":1799672499533}');
INSERT INTO public.piko_records VALUES ('\xd1ee7989d5e3024ecf4973456bf0a7e18cf87abd1cb97fc030b63b2c74d19ce4', 'acme-progress', 47, 4952667702000, '{"kind":"acme-progress","key":"pump-1.piko.test","counter":1799067704061,"nodeId":"n1","value":{"directory":"https://127.0.0.1:45545/dir","admittedMs":1799067702684,"tenantId":"","challenge":"tls-alpn-01","replacesMs":4952667702000,"failures":0,"urgentRenewals":1,"askMs":1799089304061,"renewMs":1799142318405,"urgentMs":1799146900086,"explanationUrl":"https://ca.test/incident"},"expiresAtMs":4952667702000,"keptUntilMs":4952667702000}');
INSERT INTO public.piko_records VALUES ('\xd6881bc7106300f4bc62a12fe6dd5331353217d103d762908386915650b1c9d1', 'acme-progress', 48, 4952667704000, '{"kind":"acme-progress","key":"public-ann--web.piko.test","counter":1799067705685,"nodeId":"n1","value":{"directory":"https://127.0.0.1:45545/dir","admittedMs":1799067705685,"tenantId":"","account":"ann","challenge":"tls-alpn-01","replacesMs":4952667704000,"failures":0},"expiresAtMs":4952667704000,"keptUntilMs":4952667704000}');
INSERT INTO public.piko_records VALUES ('\xe5d18f9d2277cc1b6e4c0fc031c9123b1b8d8a3e04986320f8e0c2ee7d8b7962', 'acme-progress', 49, 1799672507946, '{"kind":"acme-progress","key":"pump-2.piko.test","counter":1799067708019,"nodeId":"n1","value":{"directory":"https://127.0.0.1:45545/dir","replacesMs":0,"admittedMs":1799067707946,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"503c1586e4f8c9fa9a791c930f9f4daa71d0d77bc497f975bb6e009cefafb43e","orderUrl":"https://127.0.0.1:45545/my-order/nOmz1XFYxW5GPsuFkyWPKGJz7s-p90X2-SYPaYik8-s","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgupX+10sZquofHt5D\nRaajYUt/BciHhGy7Q5FIXhe9K/yhRANCAASC9FVR3ozbVht01AAqPBklkXzNvlFA\nZSO0cAm0JADxIMeBVUnR4Ji0++Umk4fNTGpDNS7VLxCyZyWxGFIkx+qr\n-----END PRIVATE KEY-----\n","orderAccount":"350a7973e86e3161644ef318ccea3cb0af01c95e5aa127fdd83adcee5ea266d6","orderedMs":1799067708019},"expiresAtMs":1799672507946,"keptUntilMs":1799672507946}');
INSERT INTO public.piko_records VALUES ('\x4d15a7ddf1c0de1fa44bcbf28ae92fa82da1f455cefdf1b3177faece4e421408', 'acme-progress', 50, 1799672508700, '{"kind":"acme-progress","key":"www.customer.test","counter":1799067708739,"nodeId":"n1","value":{"directory":"https://127.0.0.1:45545/dir","replacesMs":0,"admittedMs":1799067708700,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"503c1586e4f8c9fa9a791c930f9f4daa71d0d77bc497f975bb6e009cefafb43e","orderUrl":"https://127.0.0.1:45545/my-order/ttK8Z_JTfhhCDFzreSwAGzWPdlC9RZVc4rmJ6QS8gJ4","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgh/poUCTc0RFkcx5P\nIIaT55R4+T+Y/75AlQ+mnDmwLAahRANCAARETy2psPFtTDypZ3aAXIl+d3Q9webk\n3jzN4QTnaV2Okhsb9b4TstSLqW2srms/4eePoG0ikhGtQLEQaffR1qV0\n-----END PRIVATE KEY-----\n","orderAccount":"350a7973e86e3161644ef318ccea3cb0af01c95e5aa127fdd83adcee5ea266d6","orderedMs":1799067708739},"expiresAtMs":1799672508700,"keptUntilMs":1799672508700}');
INSERT INTO public.piko_records VALUES ('\xab21c8ce4f0196bb3bf5b01a72be35c182c8e5f2b53285225d197b2c8433b21d', 'acme-progress', 51, 1799672508700, '{"kind":"acme-progress","key":"store.piko.test","counter":1799067708751,"nodeId":"n1","value":{"directory":"https://127.0.0.1:45545/dir","replacesMs":0,"admittedMs":1799067708700,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"503c1586e4f8c9fa9a791c930f9f4daa71d0d77bc497f975bb6e009cefafb43e","orderUrl":"https://127.0.0.1:45545/my-order/qrlAc-bvq2B6e7mnf0EIJUP3coL_-HATUL1ipHH8fLk","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgnCSxvtzY22fY2EKz\nAsF7dy8aNR+4GuSrfD9UHd4sBJGhRANCAAQudBKTi9VXK7OaklEmf5MfzenXpHpd\nXqRqRUy3K+/aD3OFnl9E5DMjcvlW/pEErEXxmDBsXW/emLY5904pcSBK\n-----END PRIVATE KEY-----\n","orderAccount":"350a7973e86e3161644ef318ccea3cb0af01c95e5aa127fdd83adcee5ea266d6","orderedMs":1799067708751},"expiresAtMs":1799672508700,"keptUntilMs":1799672508700}');
INSERT INTO public.piko_records VALUES ('\x235937f27db54d78a6b6455738141415562156f3a229be420cb2b3600aae2170', 'enrollment-ledger', 52, 1799071300055, '{"kind":"enrollment-ledger","key":"last","counter":1799067700055,"nodeId":"n1","value":{"nodeId":"n1","entries":[{"key":"pump-1","agent":{"publicKey":"QOfTLNBvoYlWUiqF-qSqjShrV4FO96QK38wfECXBiNA","state":"pending","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"192b31265d87432d","enrolledAtMs":1799067700055,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}},"address":"127.0.0.1"}]},"expiresAtMs":1799071300055,"keptUntilMs":1799071300055}');
INSERT INTO public.piko_records VALUES ('\x56443a65211ecff8be61c4c05712cdf10b1762696e84a15f0fab877bf728dc81', 'agent-change', 53, NULL, '{"kind":"agent-change","key":"pump-1","counter":1799067700081,"nodeId":"n1","value":{"labels":{"site":"south"},"listen":["pump-1","pump-1--*","pumps"],"enrolledAtMs":1799067700055}}');
INSERT INTO public.piko_records VALUES ('\xe901cd635bf61b54bdeae3092de3e6a43fe8ab7c6d0f34f1ad9d06a30295503e', 'acme-revocation', 54, 4952667701000, '{"kind":"acme-revocation","key":"pump-1.piko.test 1799067702683","counter":1799067702889,"nodeId":"n1","value":{"revokedMs":1799067702889},"expiresAtMs":4952667701000,"keptUntilMs":4952667701000}');
INSERT INTO public.piko_records VALUES ('\xc75f6565102fc0054ec416ebc3fd286a7a71f168d66cad96edf92b6977d4f968', 'acme-challenge', 55, 1799068308037, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-2.piko.test","counter":1799067708037,"nodeId":"n1","value":{"name":"pump-2.piko.test","keyAuthorization":"Ob2IRBSlYG9nr9VcLfU8dItKXo8FiCkWrQlAJ8n5F4A.h3fFsgreI7m2FBCSay_5asQMdnjIt_iPsKkJ633oZus"},"expiresAtMs":1799068308037,"keptUntilMs":1799068308037}');
INSERT INTO public.piko_records VALUES ('\x34cd71b2e2d6ba0346fe8d5d5ed580376b45c6226cc5379afb0d1f7bb3cc17bb', 'acme-challenge', 56, 1799068308757, '{"kind":"acme-challenge","key":"tls-alpn-01 www.customer.test","counter":1799067708757,"nodeId":"n1","value":{"name":"www.customer.test","keyAuthorization":"YAc4tomBpzuTqkm684teVvWb89NbTNKSdSMU1-FBhZA.h3fFsgreI7m2FBCSay_5asQMdnjIt_iPsKkJ633oZus"},"expiresAtMs":1799068308757,"keptUntilMs":1799068308757}');
INSERT INTO public.piko_records VALUES ('\x47c45c9ed853b1d8d872c73bd13897705f02448b34a01e202fc4c2cd98f7ea23', 'acme-challenge', 57, 1799068308772, '{"kind":"acme-challenge","key":"tls-alpn-01 store.piko.test","counter":1799067708772,"nodeId":"n1","value":{"name":"store.piko.test","keyAuthorization":"_jQBTPPZ3T3GgVCL0l6veiyYzzOyQhBSjzHoPCq8LJo.h3fFsgreI7m2FBCSay_5asQMdnjIt_iPsKkJ633oZus"},"expiresAtMs":1799068308772,"keptUntilMs":1799068308772}');
INSERT INTO public.piko_records VALUES ('\x7b249589a56344b8b3255ead2c8af4d96ad0e912772c9e81ae68b30035603030', 'acme-challenge', 58, 1799068303078, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-1.piko.test","counter":1799067703359,"nodeId":"n1","value":{"name":"pump-1.piko.test","keyAuthorization":"lmbSoHCp425Qq2igCFYYUun2q_FuQ0yGaVb8PJN_v9s.h3fFsgreI7m2FBCSay_5asQMdnjIt_iPsKkJ633oZus"},"expiresAtMs":1799067703359,"keptUntilMs":1799068303078}');
INSERT INTO public.piko_records VALUES ('\x259a3d08b52dd09cdee989dc5ecfb331c41aabb1d4a517dd1d8602ce2fc9097c', 'acme-challenge', 59, 1799068304842, '{"kind":"acme-challenge","key":"tls-alpn-01 public-ann--web.piko.test","counter":1799067705122,"nodeId":"n1","value":{"name":"public-ann--web.piko.test","keyAuthorization":"pWpbbLGE6u58Y2UIIbE3zmIxXlrVEO5-k2KH-4MAJjk.h3fFsgreI7m2FBCSay_5asQMdnjIt_iPsKkJ633oZus"},"expiresAtMs":1799067705122,"keptUntilMs":1799068304842}');
INSERT INTO public.piko_records VALUES ('\x9e88bf131516b0e1e3ae12d84f8dc5434ce560c899a2d58d37afaf9c5fb8580f', 'agent-sighting', 60, NULL, '{"kind":"agent-sighting","key":"pump-6","counter":1799067705798,"nodeId":"n1","value":{"update":{"group":"canary","bucket":7,"keys":["0123456789abcdef"],"failure":{"version":"9.0.0","attempt":0,"reason":"not-connected","message":"the new version did not connect – rolled back"},"build":{"version":"1.2.0","sha256":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"},"previous":{"version":"0.9.0","sha256":"bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"},"on_probation":true},"atMs":1799067699864,"version":"1.2.0","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-6"]}}');
INSERT INTO public.piko_records VALUES ('\x5d8c8d924306cbcd9a41b299099abb8b7e5587a19d438013acd67db86b8563df', 'agent-sighting', 61, NULL, '{"kind":"agent-sighting","key":"pump-1","counter":1799067705798,"nodeId":"n1","value":{"update":{"group":"canary","bucket":7,"keys":["0123456789abcdef"],"failure":{"version":"9.0.0","attempt":0,"reason":"not-connected","message":"the new version did not connect – rolled back"},"build":{"version":"1.2.0","sha256":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"},"previous":{"version":"0.9.0","sha256":"bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"},"on_probation":true},"atMs":1799067705794,"version":"1.2.0","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-1"]}}');
INSERT INTO public.piko_records VALUES ('\x69078d3f15fbb97e204bef51c9737f5001d866d25dd1b220892b2b8f8957df96', 'acme-certificate', 62, 4952667702000, '{"kind":"acme-certificate","key":"pump-1.piko.test","counter":1799067703922,"nodeId":"n1","value":{"chain":"-----BEGIN CERTIFICATE-----\nMIIBlzCCATygAwIBAgIIXzCaVgA4g/cwCgYIKoZIzj0EAwIwKDEmMCQGA1UEAxMd\nUGViYmxlIEludGVybWVkaWF0ZSBDQSA1YmVkY2UwIBcNMjcwMTA0MTMwMTQzWhgP\nMjEyNjEyMTExMzAxNDJaMAAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAATD0aLx\n1qlparlJZbBX+MpPBg37yayy4YRvzJbKnewQRKZ2AV3BEJeitJkZMR6SfevEt1VV\nChVZPhDOFqNHx4Huo3YwdDAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAwwCgYIKwYB\nBQUHAwEwDAYDVR0TAQH/BAIwADAfBgNVHSMEGDAWgBS2dB+54FoTpZsMG6xL94xs\nlA0g5TAeBgNVHREBAf8EFDASghBwdW1wLTEucGlrby50ZXN0MAoGCCqGSM49BAMC\nA0kAMEYCIQDc6+NizQxz7tzHXIlUFFyjEpovbPaGsYwFOIDmzL3LNgIhALKw2gMh\nFEJ3ZzcrYUfAJlaPB3/CV1XNsf+LRDQdUOIB\n-----END CERTIFICATE-----\n-----BEGIN CERTIFICATE-----\nMIIBtzCCAV6gAwIBAgIIZtKV+W8CeIQwCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNzc0NDIzMCAXDTI3MDEwNDEzMDEzMloYDzIwNTcwMTA0\nMTMwMTMyWjAoMSYwJAYDVQQDEx1QZWJibGUgSW50ZXJtZWRpYXRlIENBIDViZWRj\nZTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABEEJe+YE0cDMp78P8x4FfB/umXqd\ndW5ZbEzprkTITbN+k0W4sFaLQAaEvq4Wgau0WaeOP99xI4yKTG6EXG2jlyujeDB2\nMA4GA1UdDwEB/wQEAwIChDATBgNVHSUEDDAKBggrBgEFBQcDATAPBgNVHRMBAf8E\nBTADAQH/MB0GA1UdDgQWBBS2dB+54FoTpZsMG6xL94xslA0g5TAfBgNVHSMEGDAW\ngBSgmJl6S8wP3iShdLDfWA3s/tDJcDAKBggqhkjOPQQDAgNHADBEAh9LdbvPR4b5\ns4+exrV0DxQ7NOIeGSYB3L8MahVS8MESAiEApQC5AyvkeraaKl116HfVRvVCNUoQ\nvPXFe87ZcL2JZKM=\n-----END CERTIFICATE-----\n","key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgFc/wh2m7QKv8r2eh\n/lyckipy79Xvwc/Agqg8xvsxYSShRANCAATD0aLx1qlparlJZbBX+MpPBg37yayy\n4YRvzJbKnewQRKZ2AV3BEJeitJkZMR6SfevEt1VVChVZPhDOFqNHx4Hu\n-----END PRIVATE KEY-----\n","directory":"https://127.0.0.1:45545/dir","notBeforeMs":1799067703000,"notAfterMs":4952667702000,"receivedMs":1799067703922,"earlierMs":[1799067702683]},"expiresAtMs":4952667702000,"keptUntilMs":4952667702000}');
INSERT INTO public.piko_records VALUES ('\x0a14a9d81adc2c456877481ee9aa649fdd6e4267c38e1af70cd7cad25713f046', 'acme-certificate', 63, 4952667704000, '{"kind":"acme-certificate","key":"public-ann--web.piko.test","counter":1799067705683,"nodeId":"n1","value":{"chain":"-----BEGIN CERTIFICATE-----\nMIIBnzCCAUWgAwIBAgIIUOfBZnt3tdAwCgYIKoZIzj0EAwIwKDEmMCQGA1UEAxMd\nUGViYmxlIEludGVybWVkaWF0ZSBDQSA1YmVkY2UwIBcNMjcwMTA0MTMwMTQ1WhgP\nMjEyNjEyMTExMzAxNDRaMAAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAATaaMpR\nFGzGr8EgHBsbdbreVfQK8PUOgacKPplupYDl6StxFyH8YwgI5wfdy67ji6Cy/rhY\nopatDH8xBYqJHj6fo38wfTAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAwwCgYIKwYB\nBQUHAwEwDAYDVR0TAQH/BAIwADAfBgNVHSMEGDAWgBS2dB+54FoTpZsMG6xL94xs\nlA0g5TAnBgNVHREBAf8EHTAbghlwdWJsaWMtYW5uLS13ZWIucGlrby50ZXN0MAoG\nCCqGSM49BAMCA0gAMEUCIQCF/XKNz1WlQIgXaXPE4IfSub4dE3lcjrxEKx5fGKmt\nOAIgTmfisfYf89FiOjfdT6N100QiiFV+ubJOSFBv7ozzu+A=\n-----END CERTIFICATE-----\n-----BEGIN CERTIFICATE-----\nMIIBtzCCAV6gAwIBAgIIZtKV+W8CeIQwCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNzc0NDIzMCAXDTI3MDEwNDEzMDEzMloYDzIwNTcwMTA0\nMTMwMTMyWjAoMSYwJAYDVQQDEx1QZWJibGUgSW50ZXJtZWRpYXRlIENBIDViZWRj\nZTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABEEJe+YE0cDMp78P8x4FfB/umXqd\ndW5ZbEzprkTITbN+k0W4sFaLQAaEvq4Wgau0WaeOP99xI4yKTG6EXG2jlyujeDB2\nMA4GA1UdDwEB/wQEAwIChDATBgNVHSUEDDAKBggrBgEFBQcDATAPBgNVHRMBAf8E\nBTADAQH/MB0GA1UdDgQWBBS2dB+54FoTpZsMG6xL94xslA0g5TAfBgNVHSMEGDAW\ngBSgmJl6S8wP3iShdLDfWA3s/tDJcDAKBggqhkjOPQQDAgNHADBEAh9LdbvPR4b5\ns4+exrV0DxQ7NOIeGSYB3L8MahVS8MESAiEApQC5AyvkeraaKl116HfVRvVCNUoQ\nvPXFe87ZcL2JZKM=\n-----END CERTIFICATE-----\n","key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgl7oB1qdbY0KMZ8DC\nHX2MV+vH/eG1LTw1dxFEvUqRydShRANCAATaaMpRFGzGr8EgHBsbdbreVfQK8PUO\ngacKPplupYDl6StxFyH8YwgI5wfdy67ji6Cy/rhYopatDH8xBYqJHj6f\n-----END PRIVATE KEY-----\n","directory":"https://127.0.0.1:45545/dir","notBeforeMs":1799067705000,"notAfterMs":4952667704000,"receivedMs":1799067705683,"earlierMs":[]},"expiresAtMs":4952667704000,"keptUntilMs":4952667704000}');
INSERT INTO public.piko_records VALUES ('\xb6eb8fe9c4bb69bdf5b6f55ad218b3310f9cb1c64be785cd486a286ae8777137', 'agent-candidate', 64, 1799070407429, '{"kind":"agent-candidate","key":"pump-5","counter":1799067707430,"nodeId":"n1","value":{"agent":{"publicKey":"nnvgceaexUi1pVlrL6qpuLjTAE8R5x_4_qxz-vL3VKg","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"192b31265d87432d","enrolledAtMs":1799067696267,"waiting":{"cause":"reimaged","address":"127.0.0.1","platform":"linux-x64"}},"replaces":"wknzvlFN9W7No0B33MhYCqMuGyLZmJynr9o-MRNBx4k","presented":"192b31265d87432d"},"expiresAtMs":1799070407429,"keptUntilMs":1799070407429}');
INSERT INTO public.piko_records VALUES ('\x8b00eccad939bfa6ea76b7167ecb66ff57b316ff96c9f11ced64b6204112bf8a', 'lease', 65, 1799154117944, '{"kind":"lease","key":"acme","counter":1799067707944,"nodeId":"n1","value":{"holder":"n1","untilMs":1799067717944},"expiresAtMs":1799154117944,"keptUntilMs":1799154117944}');


--
-- Data for Name: piko_usage; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_usage VALUES ('2027-01-04T13.84027309c6e7d5a7', 'n1', 1799067692608, NULL, 0, '{"sinceMs":1799067692608,"tenants":[],"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2027-01-04T13.8aff4db0c77c12b1', 'n1', 1799067707114, 1799067707171, 0, '{"sinceMs":1799067707114,"tenants":[],"openAtMs":1799067707171,"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2027-01-04T13.af5b3db6fce782ac', 'n1', 1799067693474, NULL, 6805, '{"sinceMs":1799067693474,"tenants":[["reused",[0,0,0,0,0],[],1799067695002],["",[0,0,0,0,0],[["pump-6",[0,0,0,0,715]],["public-ann--web",[0,0,0,0,1351]],["pump-1",[3,258,15,18,4445]]]]],"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2027-01-04T13.b7ae5d84bc67ea38', 'n2', 1799067693766, NULL, 0, '{"sinceMs":1799067693766,"tenants":[],"nodeId":"n2"}');
INSERT INTO public.piko_usage VALUES ('2027-01-04T13.d6772f4601a46f9d', 'n1', 1799067710221, NULL, 0, '{"sinceMs":1799067710221,"tenants":[],"nodeId":"n1"}');


--
-- Name: piko_cluster piko_cluster_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_cluster
    ADD CONSTRAINT piko_cluster_pkey PRIMARY KEY (mark);


--
-- Name: piko_records piko_records_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_records
    ADD CONSTRAINT piko_records_pkey PRIMARY KEY (id);


--
-- Name: piko_records piko_records_revision_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_records
    ADD CONSTRAINT piko_records_revision_key UNIQUE (revision);


--
-- Name: piko_usage piko_usage_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_usage
    ADD CONSTRAINT piko_usage_pkey PRIMARY KEY (id);


--
-- Name: piko_format_one_row; Type: INDEX; Schema: public; Owner: -
--

CREATE UNIQUE INDEX piko_format_one_row ON public.piko_format USING btree ((true));


--
-- Name: piko_head_one_row; Type: INDEX; Schema: public; Owner: -
--

CREATE UNIQUE INDEX piko_head_one_row ON public.piko_head USING btree ((true));


--
-- Name: piko_records piko_edit; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_edit BEFORE UPDATE ON public.piko_records FOR EACH ROW WHEN (((new.revision = old.revision) AND (new.record <> old.record))) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_cluster piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_cluster FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_format piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_format FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_head piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_head FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_records piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_records FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_usage piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_usage FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_records piko_restored; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restored AFTER INSERT ON public.piko_records FOR EACH STATEMENT WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- PostgreSQL database dump complete
--

\unrestrict Hud81BKqTT4WYMwhs7kDEUDPval0ubgsGkX3TNCdFCHWsrDJzlj1sHKtahBc4lC

