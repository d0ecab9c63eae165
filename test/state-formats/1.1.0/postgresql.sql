--
-- PostgreSQL database dump
--

\restrict 8V9bMxBGkFLpv5gveP2hEYPmD21jznwhzs4j4oIzv1CQX8QWizEAnHded5XVQKL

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

INSERT INTO public.piko_head VALUES (65, 1798988575878);


--
-- Data for Name: piko_records; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_records VALUES ('\x1a33638eb4d7f6b6f98accc31f5b1e11f55d1d4fa5aa0b32adc955a9fc9ecaa5', 'release-rollback', 1, 1833202977000, '{"kind":"release-rollback","key":"0.9.1/e2bfe70910d99109/9fd1b8a47e39f906","counter":1798988576167,"nodeId":"n1","value":{"jws":"eyJhbGciOiJFUzI1NiIsImtpZCI6ImUyYmZlNzA5MTBkOTkxMDkifQ.cGlrbyByb2xsYmFjayBzdGF0ZW1lbnQgMQp7InZlcnNpb24iOiIwLjkuMSIsImZyb20iOlsiNGJhMGE5NjY1NGVhNmIzMmJmY2NlYjhjZTE5NmRjMjI3MGU5MjczM2Y0MzNkOWNjZWNhM2M2OWVlZTM3OTg4YiJdLCJ0byI6W3sidmVyc2lvbiI6IjAuOS4wIiwic2hhMjU2IjoiMDZiNzQ2NWNkYTZiZGIyOGRjYjExMmM5YTYxNGZhNzczM2JiMGRlZWUxZGQ4NzhjYzQ3ZGY3M2JjOTc3NDUwMCJ9XSwiZXhwIjoxODAxNTgwNTc3fQ.DSDo17QDLhn5D4uMWgyVPZztAUWEBpL5Gn5VB0jX2__96rx1Aj_V78SAvXIe98kOVvRexT0KlnNielnWcQ3XoA","endsAtMs":1801580577000},"expiresAtMs":1833202977000,"keptUntilMs":1833202977000}');
INSERT INTO public.piko_records VALUES ('\x0a32d842f7e7de6de44eb63a4e9674ee74c92740dc4fdfdc5d3df0a0e80e2c92', 'release-withdrawal', 2, NULL, '{"kind":"release-withdrawal","key":"0.9.2","counter":1798988576483,"nodeId":"n1","value":{}}');
INSERT INTO public.piko_records VALUES ('\x57dea1aca3a64cc9facf8df86ff6361087fa20c1aa1f08c46a6acb13668dd48e', 'release-signature', 3, 1804172577000, '{"kind":"release-signature","key":"0.9.2/e2bfe70910d99109","counter":1798988576489,"nodeId":"n1","keptUntilMs":1804172577000}');
INSERT INTO public.piko_records VALUES ('\xc0c8fe51e55a4483dc1ea5c036d16b4e08bf9da91330f1ae6a3cc6595acfae23', 'release-signature', 4, 1804172580000, '{"kind":"release-signature","key":"1.1.0/e2bfe70910d99109","counter":1798988579220,"nodeId":"n1","value":{"jws":"eyJhbGciOiJFUzI1NiIsImtpZCI6ImUyYmZlNzA5MTBkOTkxMDkifQ.cGlrbyByZWxlYXNlIG1hbmlmZXN0IDEKeyJ2ZXJzaW9uIjoiMS4xLjAiLCJmaWxlcyI6W3sibmFtZSI6InBpa29fMS4xLjAuY2pzIiwicGxhdGZvcm0iOiJub2RlIiwic2l6ZSI6NDMyMzQ1MCwic2hhMjU2IjoiYzNmZTM2ZDU2YzMwY2QxNGNhMTBhMmY0OGRlMjNiZTZiNmIwYWI0MzFjZjlkYTIxYjRmMWM5ZDllNTA4YThjNSJ9XSwiZXhwIjoxODAxNTgwNTgwfQ.1WBMLWUt2PaQnkdym424L25oVYJS5wl5w8DRp5Q63BEbXxHDXGgu6FDa6ZzXD1EZPuP7R-SUNPC_LqN0RQPFtg","endsAtMs":1801580580000},"expiresAtMs":1804172580000,"keptUntilMs":1804172580000}');
INSERT INTO public.piko_records VALUES ('\xf03fbdc15f21d44ba76aafcc21bfde02626b05d3e88152850d07f225c96124f8', 'tenant', 5, NULL, '{"kind":"tenant","key":"acme","counter":1798988578052,"nodeId":"n1","value":{"sinceMs":1798988578052,"settings":{"auth":{"hmac_secret_key":"a-key-of-the-tenant-acme-for-tests-only-01"},"domains":["acme.example.com"],"limits":{"endpoints":3,"connections":5,"requests_in_flight":7,"bytes_per_second":1000000}},"incarnation":"dc67208e-fd81-4d38-977b-e98f19707189"}}');
INSERT INTO public.piko_records VALUES ('\x3d9cb0a300c30acc7602b3847778f4c0b978e0a3f25bbe2bec1ead85d2c700d6', 'tenant', 6, 1801580578071, '{"kind":"tenant","key":"gone","counter":1798988578071,"nodeId":"n1","keptUntilMs":1801580578071}');
INSERT INTO public.piko_records VALUES ('\x4ad087e922cfe14537ce0597a787e9dc2d3c6efcff2d3cb4bd0f679910691ea0', 'tenant', 7, NULL, '{"kind":"tenant","key":"reused","counter":1798988579004,"nodeId":"n1","value":{"sinceMs":1798988579004,"settings":{},"incarnation":"9d92bafa-8851-49a2-af69-0b40956e8e52"}}');
INSERT INTO public.piko_records VALUES ('\xdcd1282022d284ae4d2feec693f069b79dbc1a7c46920121b19114fc800aca31', 'tenant-deletion', 8, NULL, '{"kind":"tenant-deletion","key":"gone","counter":1798988578074,"nodeId":"n1","value":{"atMs":1798988578074,"tombstone":1798988578071,"fileRules":[]}}');
INSERT INTO public.piko_records VALUES ('\xe25170a6ad11a5507e71062f935c3a0a7608f3da2cc5e0ef893acd024c419793', 'tenant-deletion', 9, NULL, '{"kind":"tenant-deletion","key":"reused","counter":1798988578214,"nodeId":"n1","value":{"atMs":1798988578214,"tombstone":1798988578213,"fileRules":[]}}');
INSERT INTO public.piko_records VALUES ('\x1c0d86f931ebf6f649f68d1d4cba6a71f97ecafba1566249aa714d68630d3971', 'revocation', 10, NULL, '{"kind":"revocation","key":"jti:stolen","counter":1798988578081,"nodeId":"n1","value":{"sinceMs":1798988578081}}');
INSERT INTO public.piko_records VALUES ('\x330c8d7c96221e75f6a4068547b190bddab78e7ddb99e2525a7a18c6ffe92120', 'revocation', 11, NULL, '{"kind":"revocation","key":"acme/sub:lost-device","counter":1798988589733,"nodeId":"n1","value":{"sinceMs":1798988589732}}');
INSERT INTO public.piko_records VALUES ('\xc23daf3d4a247bfaaffbc17dc0fd80b330ef0de8f9042e213fea88fea9fc97f5', 'revocation', 12, 7258118400000, '{"kind":"revocation","key":"jti:found","counter":1798988589743,"nodeId":"n1","keptUntilMs":7258118400000}');
INSERT INTO public.piko_records VALUES ('\x6b23c21abaced45e5a974bd3cec8953ecb47e080c6380512ad68e3f2e6223426', 'block', 13, 1798992178095, '{"kind":"block","key":"shop","counter":1798988578096,"nodeId":"n1","value":{"sinceMs":1798988578095,"reason":"abuse"},"expiresAtMs":1798992178095,"keptUntilMs":1798992178095}');
INSERT INTO public.piko_records VALUES ('\x1f4f6961f2846ca79a7b7ab7726143945b4bf688ae1cfcf1e910555dcfd2238a', 'block', 14, 1798992178100, '{"kind":"block","key":"blog","counter":1798988578100,"nodeId":"n1","value":{"sinceMs":1798988578100},"expiresAtMs":1798992178100,"keptUntilMs":1798992178100}');
INSERT INTO public.piko_records VALUES ('\xe6144018655a2e065431743f12bbdd5eb35bbf15d748e48ed8180e3df7039c50', 'capture', 15, 1798992478104, '{"kind":"capture","key":"wiki","counter":1798988578104,"nodeId":"n1","value":{"id":"0f032513-b4c4-4c73-b884-bd6029c59177","sinceMs":1798988578104,"untilMs":1798988878104},"expiresAtMs":1798992478104,"keptUntilMs":1798992478104}');
INSERT INTO public.piko_records VALUES ('\xd9aac56016ad82da6cee922e2158dc387197e32751a47f07d5ba9c2050d2ab86', 'share', 16, 1830524578114, '{"kind":"share","key":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa","counter":1798988578114,"nodeId":"n1","value":{"sinceMs":1798988578114,"weight":7,"priority":1},"expiresAtMs":1830524578114,"keptUntilMs":1830524578114}');
INSERT INTO public.piko_records VALUES ('\x666c38ec84b35576d177b7925448349e9af4806524d76df35fe8f342150eddcc', 'service', 17, NULL, '{"kind":"service","key":"db","counter":1798988578120,"nodeId":"n1","value":{"via":"site","target":"db.test:5432","protocol":"tcp","sinceMs":1798988578119}}');
INSERT INTO public.piko_records VALUES ('\xc66bd15d152ff6df4732db848119058ed4dc7ce1aa917f1a92ce811cfd3ef054', 'service', 18, NULL, '{"kind":"service","key":"crm","counter":1798988578133,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","serverName":"crm.internal","rootCas":"-----BEGIN CERTIFICATE-----\nMIIBjzCCATWgAwIBAgIIcxExNw1naIowCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgN2U3NzYwMCAXDTI3MDEwMzE1MDI1NVoYDzIwNTcwMTAz\nMTUwMjU1WjAgMR4wHAYDVQQDExVQZWJibGUgUm9vdCBDQSA3ZTc3NjAwWTATBgcq\nhkjOPQIBBggqhkjOPQMBBwNCAATSWBh92nCxNJWVPJ5JclIkOz+vhEmGkAXoarw+\nP7jsVXD/5iIq8VWCtOVOCUJHyDN1PO8UHx3WGzoqvPidkyIpo1cwVTAOBgNVHQ8B\nAf8EBAMCAoQwEwYDVR0lBAwwCgYIKwYBBQUHAwEwDwYDVR0TAQH/BAUwAwEB/zAd\nBgNVHQ4EFgQU0ZGa1T/WD4YauKRnRJBWYbFJLoMwCgYIKoZIzj0EAwIDSAAwRQIh\nAP6hK2+twRnPk27lHfRrHDV3NK9c6JmtzqLqR+g2tLluAiA+LoPdbGYvF9qm373U\ndhyg7DdnhhOUkuho7lyF89kY1Q==\n-----END CERTIFICATE-----\n","sinceMs":1798988578132}}');
INSERT INTO public.piko_records VALUES ('\x8a252a3317d9ed4f6edfab002bf937d9e53286b64198812f2d9a1169d3a4fb97', 'service', 19, NULL, '{"kind":"service","key":"printer","counter":1798988578140,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","insecureSkipVerify":true,"sinceMs":1798988578140}}');
INSERT INTO public.piko_records VALUES ('\xa072cbaf3eac8d5eb701f2b2616e8e30fc20d88c2555b8fc794bae80e936731c', 'port', 20, NULL, '{"kind":"port","key":"12815","counter":1798988578147,"nodeId":"n1","value":{"endpointId":"ssh","tenantId":"acme","incarnation":"dc67208e-fd81-4d38-977b-e98f19707189","networks":["192.0.2.0/24"],"isPublic":false,"untilMs":1798992178146}}');
INSERT INTO public.piko_records VALUES ('\xf9bba8e2674b354447e8103e310a48be729926b4eaa5ec4f77cf52e9162607ce', 'access-rule', 21, NULL, '{"kind":"access-rule","key":"docs","counter":1798988578157,"nodeId":"n1","value":{"endpoint":"www","tenant":"","settings":{"path":"/docs","networks":["192.0.2.0/24"],"rate":"10/s","allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\x237971de343e39c4d06e1bd9b992d412ec2a9bbc8ab67b5a3971291949e4dae5', 'access-rule', 22, NULL, '{"kind":"access-rule","key":"pumps","counter":1798988578164,"nodeId":"n1","value":{"endpoint":"pump-*","tenant":"","settings":{"allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\xb7a3821145e707373d14d47ba1613a74191ec07f4464dd366e191475405becbf', 'access-rule', 23, NULL, '{"kind":"access-rule","key":"crm","counter":1798988578170,"nodeId":"n1","value":{"endpoint":"crm","tenant":"","settings":{"allow":["forward"],"forward_url":"http://127.0.0.1:9/auth","forward_headers":["Authorization"]}}}');
INSERT INTO public.piko_records VALUES ('\x37bf1815b38be376962f6575ab77d0c35c63d917f5a0721bd23a882911134200', 'access-rule', 24, NULL, '{"kind":"access-rule","key":"ops","counter":1798988578199,"nodeId":"n1","value":{"endpoint":"ops","tenant":"acme","settings":{"allow":["token"],"claims":{"realm_access/roles":["ops"],"email":["*@example.com"]}}}}');
INSERT INTO public.piko_records VALUES ('\xc6a5381f6692d03647477d4f226a5056e6afd080a0e5feb46e1e632c1c4907bf', 'access-rule', 25, NULL, '{"kind":"access-rule","key":"inherited","counter":1798988578207,"nodeId":"n1","value":{"endpoint":"old","tenant":"reused","settings":{"allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\xf98edd003f2322e674b70ae0a07986608f705f09cc6e63acfab9914cf18da53f', 'access-rule', 26, NULL, '{"kind":"access-rule","key":"renewed","counter":1798988579009,"nodeId":"n1","value":{"endpoint":"new","tenant":"reused","settings":{"allow":["public"]},"tenantDeletedAtMs":1798988578214}}');
INSERT INTO public.piko_records VALUES ('\xc3b2034a4a47d9deef43dc9d96807ce45a8b2d60221eed040b0592b2465a85a6', 'tenant-reuse', 27, NULL, '{"kind":"tenant-reuse","key":"reused","counter":1798988579002,"nodeId":"n1","value":{"atMs":1798988579002}}');
INSERT INTO public.piko_records VALUES ('\xab6875ce313436a8c280bc131801d411defebda029bcce8232d62551e256536f', 'rollout', 28, NULL, '{"kind":"rollout","key":"canary","counter":1798988579239,"nodeId":"n1","value":{"version":"1.1.0","percent":100,"paused":false,"attempt":1}}');
INSERT INTO public.piko_records VALUES ('\x1c0a087034de6d1827b76c93dedf291e1f950cf0152aae15a72287c64457ab04', 'rollout', 29, NULL, '{"kind":"rollout","key":"default","counter":1798988579246,"nodeId":"n1","value":{"version":"1.1.0","percent":10,"paused":true,"attempt":0}}');
INSERT INTO public.piko_records VALUES ('\xb36f7e58e5866ca8bfd70d29f67c294dad05c8d5101ce990c36828859d7ccddb', 'agent-signing-key', 30, NULL, '{"kind":"agent-signing-key","key":"8ec33484145213fd","counter":1798988579250,"nodeId":"n1","value":{"secret":"N_OUMqI51iTfjbrD_UEEX4fHZyu5P6T3_PDibQhIYJU","createdAtMs":1798988579249}}');
INSERT INTO public.piko_records VALUES ('\x23dc419004b68e9ff526017442c15668f8821cca8ece38d1ce257a85b05c04b2', 'join-key', 31, 1799679779248, '{"kind":"join-key","key":"7f72688120a98908","counter":1798988579250,"nodeId":"n1","value":{"hash":"7f72688120a989084b0b527ff72316628ccbcbd2eb2b3aadfc0159d5bf198d69","names":"pump-*","listen":["{name}","{name}--*"],"shared":["pumps"],"reenroll":"approve","uses":10,"tenantId":"","labels":{"site":"north"},"needsApproval":true,"createdAtMs":1798988579248,"endsAtMs":1799074979248},"expiresAtMs":1799679779248,"keptUntilMs":1799679779248}');
INSERT INTO public.piko_records VALUES ('\xd4805adbd9bcb5cd676fbe0af6ee74c3070fc6c261aa1bef192e5128ad7d09ed', 'join-key', 32, 1799679779254, '{"kind":"join-key","key":"fffa48dce64d1cac","counter":1798988579254,"nodeId":"n1","value":{"hash":"fffa48dce64d1cac7fa8922c7f16d7338253de8a77765106dd6ee579aaec1a64","names":"till-1","listen":["{name}","{name}-*"],"shared":[],"reenroll":"never","uses":1,"tenantId":"acme","labels":{},"needsApproval":true,"tenantIncarnation":"dc67208e-fd81-4d38-977b-e98f19707189","createdAtMs":1798988579254,"endsAtMs":1799074979254},"expiresAtMs":1799679779254,"keptUntilMs":1799679779254}');
INSERT INTO public.piko_records VALUES ('\xa7d5e5b6189e15a7bd214ef7ecd4a575d20f73d949f232ce50fbb4658b9be8a3', 'agent', 33, NULL, '{"kind":"agent","key":"acme/till-1","counter":1798988579436,"nodeId":"n1","value":{"publicKey":"UkjF7n0lJRjUr5s9maxE4pl69lgb0knNmZyBjwq8v_I","state":"pending","labels":{},"listen":["till-1","till-1-*"],"joinKeyId":"fffa48dce64d1cac","enrolledAtMs":1798988579431,"tenantIncarnation":"dc67208e-fd81-4d38-977b-e98f19707189","waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\xe6d179cc0849602e010d5cb8ac22bf413eb08e581e80e9d56679cc1d057c26ef', 'agent', 34, NULL, '{"kind":"agent","key":"pump-5","counter":1798988580281,"nodeId":"n1","value":{"publicKey":"iGelrhYbohZlb0qHuPpHAxIs_ruWy0B5KX4GvzzY0ro","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"7f72688120a98908","enrolledAtMs":1798988580277,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x688def6e2f97ee6920b746916a0e75ce3ed770828eb0b04f494f34bed4a5198d', 'agent', 35, NULL, '{"kind":"agent","key":"pump-3","counter":1798988579890,"nodeId":"n1","value":{"publicKey":"D3zprB1l7PMaFI9LHBZjrCFZqhMpgVx7GZYrKTjIg2c","state":"removed","labels":{"site":"north"},"listen":["pump-3","pump-3--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"7f72688120a98908","enrolledAtMs":1798988579856,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x12b0b27e64a4484ad748ff9754d38da4e155c0b5ae588117e18706095bc609b8', 'agent', 36, 1801580580328, '{"kind":"agent","key":"pump-4","counter":1798988581098,"nodeId":"n1","keptUntilMs":1801580580328}');
INSERT INTO public.piko_records VALUES ('\xc5408102b41ff15ad141514f71baccdafd8b8108f389509d9b13703d608b7f66', 'agent', 37, NULL, '{"kind":"agent","key":"pump-6","counter":1798988580513,"nodeId":"n1","value":{"publicKey":"-Olopdcf41nqtPGcotU515InHmeOcRfd5GfPrC1EI1g","state":"approved","labels":{"site":"north"},"listen":["pump-6","pump-6--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"7f72688120a98908","enrolledAtMs":1798988580508}}');
INSERT INTO public.piko_records VALUES ('\x2171baf6bf4ddbefe2450b00f07d2abbcee12fc05bfb8768462b3a9a14890438', 'agent', 38, NULL, '{"kind":"agent","key":"pump-1","counter":1798988582857,"nodeId":"n1","value":{"publicKey":"m0P4nWVwsc22gib3FqGzglbiSg9yx4e_PajPF4eBZkc","state":"approved","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"7f72688120a98908","enrolledAtMs":1798988582853}}');
INSERT INTO public.piko_records VALUES ('\xf3cc15bc44bf48793822ef3ba0f840f005c2208428fb446187387b3730bddd75', 'agent', 39, NULL, '{"kind":"agent","key":"pump-2","counter":1798988579646,"nodeId":"n1","value":{"publicKey":"ml1vRN4na9STl93UQOvn5bTjpgcJso97lKDEgSs1z2Q","state":"approved","labels":{"site":"north"},"listen":["pump-2","pump-2--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"7f72688120a98908","enrolledAtMs":1798988579642}}');
INSERT INTO public.piko_records VALUES ('\xba57c413bc0cd3c057ea78a4fede93eaabd216065934ba7875891bfeb94aa06a', 'agent-removal', 40, NULL, '{"kind":"agent-removal","key":"pump-3 1798988579856","counter":1798988580315,"nodeId":"n1","value":{}}');
INSERT INTO public.piko_records VALUES ('\x2812b2dd18e53e103bf83cb3b0aaf6777eb4e7cade9e88b371472c676a93a794', 'agent-removal', 41, 1801580580331, '{"kind":"agent-removal","key":"pump-4 1798988580065","counter":1798988580331,"nodeId":"n1","keptUntilMs":1801580580331}');
INSERT INTO public.piko_records VALUES ('\xee3fa90145ee5b1766d9894a36b1204763ecf9700218098c7ad409d60c7e2bc7', 'cleared-agent', 42, 1799161379248, '{"kind":"cleared-agent","key":"pump-4 1798988580065 9N1KzcMnZ6kJxRuZWe7efIH0isea6l5yBp0CjQ1_ruI","counter":1798988580324,"nodeId":"n1","value":{"joinKeyId":"7f72688120a98908"},"expiresAtMs":1799161379248,"keptUntilMs":1799161379248}');
INSERT INTO public.piko_records VALUES ('\x32a35131866d5deb6b4897e10f0247f76e1a87863ac0b21796db1bf180aa7e59', 'acme-account', 43, NULL, '{"kind":"acme-account","key":"20b4fb6333fd80602e7f4aad080dbae2625f4c54ad2e54ff7dfc0d2d4bc8933c","counter":1798988582500,"nodeId":"n1","value":{"key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgHVDUSPRSq/OXq5ju\nZSUzag41+TSju9XMLIf4H/pkcIyhRANCAASzG/OXs0xvANnrJlcOO4mDOeqSAWJu\n5TDW0ag1qUNQa0vRphxZyTVhY20aG44AcL7ylalnYS34bffT2tLtC9k9\n-----END PRIVATE KEY-----\n","url":"https://127.0.0.1:32837/my-account/408042cc5fa5d9e0","replacedMs":1798988582500}}');
INSERT INTO public.piko_records VALUES ('\xf95edd472bfc855a791887ff8533797a7ba46fbf677f63092467c7c97e3756d0', 'acme-request', 44, 1799074982560, '{"kind":"acme-request","key":"pump-6.piko.test","counter":1798988582560,"nodeId":"n1","value":{"id":"52573465-9599-4c59-8120-c77ce18e40f5","certificate":"pump-6.piko.test 0"},"expiresAtMs":1799074982560,"keptUntilMs":1799074982560}');
INSERT INTO public.piko_records VALUES ('\x5fec715105aabe6451c2328c211d7a569be3081cdb3620e7dee98d67668acb30', 'acme-request', 45, 1799074985441, '{"kind":"acme-request","key":"pump-1.piko.test","counter":1798988585441,"nodeId":"n1","value":{"id":"59da8eb2-0e01-4ae1-81f2-cd83ea91e03d","certificate":"pump-1.piko.test 1798988585246"},"expiresAtMs":1799074985441,"keptUntilMs":1799074985441}');
INSERT INTO public.piko_records VALUES ('\x2c002f33a12dd7ad461f69c4ea98caa26afcf18ca2c54fff9a274c950a7c4443', 'acme-progress', 46, 1799593382344, '{"kind":"acme-progress","key":"pump-6.piko.test","counter":1798988582621,"nodeId":"n1","value":{"directory":"https://127.0.0.1:32837/dir","replacesMs":0,"admittedMs":1798988582344,"tenantId":"","failures":2,"challenge":"tls-alpn-01","settings":"b3f81ee91fa6ede9fd5cf495e0a914929667dab27d4aee53850b8ff12146dcd3","validationsFullMs":1798989302533,"error":"the authority responded with 429: rateLimited: too many","retryMs":1799074982621,"failedValidations":1,"requestId":"52573465-9599-4c59-8120-c77ce18e40f5","isLimited":true},"expiresAtMs":1799593382344,"keptUntilMs":1799593382344}');
INSERT INTO public.piko_records VALUES ('\xd1ee7989d5e3024ecf4973456bf0a7e18cf87abd1cb97fc030b63b2c74d19ce4', 'acme-progress', 47, 4952588585000, '{"kind":"acme-progress","key":"pump-1.piko.test","counter":1798988586618,"nodeId":"n1","value":{"directory":"https://127.0.0.1:32837/dir","admittedMs":1798988585247,"tenantId":"","challenge":"tls-alpn-01","replacesMs":4952588585000,"failures":0,"urgentRenewals":1,"askMs":1799010186618,"renewMs":1799065664888,"urgentMs":1799067782896,"explanationUrl":"https://ca.test/incident"},"expiresAtMs":4952588585000,"keptUntilMs":4952588585000}');
INSERT INTO public.piko_records VALUES ('\xd6881bc7106300f4bc62a12fe6dd5331353217d103d762908386915650b1c9d1', 'acme-progress', 48, 4952588586000, '{"kind":"acme-progress","key":"public-ann--web.piko.test","counter":1798988588239,"nodeId":"n1","value":{"directory":"https://127.0.0.1:32837/dir","admittedMs":1798988588239,"tenantId":"","account":"ann","challenge":"tls-alpn-01","replacesMs":4952588586000,"failures":0},"expiresAtMs":4952588586000,"keptUntilMs":4952588586000}');
INSERT INTO public.piko_records VALUES ('\xe5d18f9d2277cc1b6e4c0fc031c9123b1b8d8a3e04986320f8e0c2ee7d8b7962', 'acme-progress', 49, 1799593390455, '{"kind":"acme-progress","key":"pump-2.piko.test","counter":1798988590528,"nodeId":"n1","value":{"directory":"https://127.0.0.1:32837/dir","replacesMs":0,"admittedMs":1798988590455,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"b3f81ee91fa6ede9fd5cf495e0a914929667dab27d4aee53850b8ff12146dcd3","orderUrl":"https://127.0.0.1:32837/my-order/OBCttp_A1XTv32DcZekB_s7IstQ2PzjPdCj2obHvEBg","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgCcJ5Ufadztt28kmv\nJ1e+kVstFAlpigf2UPFgsuyP29uhRANCAAQ84L6itPDjUi7bgosC1njmfRx8LOOH\ndjM8AmUKpmqGkE67GLwwcxxs/rk0O0VcP9NO4/224i7EtpSxyRhZSDIx\n-----END PRIVATE KEY-----\n","orderAccount":"8ddc8f39cdfe8f387e8f9589412fd46b14d8d6ec70dc78d46169df7b309ebc89","orderedMs":1798988590527},"expiresAtMs":1799593390455,"keptUntilMs":1799593390455}');
INSERT INTO public.piko_records VALUES ('\x4d15a7ddf1c0de1fa44bcbf28ae92fa82da1f455cefdf1b3177faece4e421408', 'acme-progress', 50, 1799593391209, '{"kind":"acme-progress","key":"www.customer.test","counter":1798988591246,"nodeId":"n1","value":{"directory":"https://127.0.0.1:32837/dir","replacesMs":0,"admittedMs":1798988591209,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"b3f81ee91fa6ede9fd5cf495e0a914929667dab27d4aee53850b8ff12146dcd3","orderUrl":"https://127.0.0.1:32837/my-order/gVv2YznmmEkm3Ag1DhWfgigmi9s6Xvd8EVcx1nRj66s","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgrlxXU8nYbkUw1sNG\ncAYvLpQvV5YhKIfyC6zIwPOcccWhRANCAARPtVjkVJlXv1rJjqMENytQOsjJ2CMR\nKnmw/ilCdjv+ksjTL9zTkVBFPzOTMlHuk6BIjgyyfpVhVEmj5g6mlfQX\n-----END PRIVATE KEY-----\n","orderAccount":"8ddc8f39cdfe8f387e8f9589412fd46b14d8d6ec70dc78d46169df7b309ebc89","orderedMs":1798988591246},"expiresAtMs":1799593391209,"keptUntilMs":1799593391209}');
INSERT INTO public.piko_records VALUES ('\xab21c8ce4f0196bb3bf5b01a72be35c182c8e5f2b53285225d197b2c8433b21d', 'acme-progress', 51, 1799593391209, '{"kind":"acme-progress","key":"store.piko.test","counter":1798988591248,"nodeId":"n1","value":{"directory":"https://127.0.0.1:32837/dir","replacesMs":0,"admittedMs":1798988591209,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"b3f81ee91fa6ede9fd5cf495e0a914929667dab27d4aee53850b8ff12146dcd3","orderUrl":"https://127.0.0.1:32837/my-order/r6S24_mE0b1-i4WJjulMnvPVL6OcXnFKo9j6htfKGWs","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgwyXBslTk5wB0nzNb\noG1zyHMQyjmBC8e1xv92BL2ZdcOhRANCAASiK7CfHpQ3oZnty7acf2M6Xx4OhP17\nQp3DtSu2GGBa/m0JDY7V/b8OtrNMIHc0sAV2sdIeClmyodf+KVLAfA/I\n-----END PRIVATE KEY-----\n","orderAccount":"8ddc8f39cdfe8f387e8f9589412fd46b14d8d6ec70dc78d46169df7b309ebc89","orderedMs":1798988591248},"expiresAtMs":1799593391209,"keptUntilMs":1799593391209}');
INSERT INTO public.piko_records VALUES ('\x235937f27db54d78a6b6455738141415562156f3a229be420cb2b3600aae2170', 'enrollment-ledger', 52, 1798992182853, '{"kind":"enrollment-ledger","key":"last","counter":1798988582853,"nodeId":"n1","value":{"nodeId":"n1","entries":[{"key":"pump-1","agent":{"publicKey":"m0P4nWVwsc22gib3FqGzglbiSg9yx4e_PajPF4eBZkc","state":"pending","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"7f72688120a98908","enrolledAtMs":1798988582853,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}},"address":"127.0.0.1"}]},"expiresAtMs":1798992182853,"keptUntilMs":1798992182853}');
INSERT INTO public.piko_records VALUES ('\x56443a65211ecff8be61c4c05712cdf10b1762696e84a15f0fab877bf728dc81', 'agent-change', 53, NULL, '{"kind":"agent-change","key":"pump-1","counter":1798988582891,"nodeId":"n1","value":{"labels":{"site":"south"},"listen":["pump-1","pump-1--*","pumps"],"enrolledAtMs":1798988582853}}');
INSERT INTO public.piko_records VALUES ('\x0199fd7606b08d81e70d672cde3bef8c091ae11a65ebc47cb3a46a48d175e8a5', 'acme-revocation', 54, 4952588583000, '{"kind":"acme-revocation","key":"pump-1.piko.test 1798988585246","counter":1798988585440,"nodeId":"n1","value":{"revokedMs":1798988585440},"expiresAtMs":4952588583000,"keptUntilMs":4952588583000}');
INSERT INTO public.piko_records VALUES ('\xc75f6565102fc0054ec416ebc3fd286a7a71f168d66cad96edf92b6977d4f968', 'acme-challenge', 55, 1798989190546, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-2.piko.test","counter":1798988590546,"nodeId":"n1","value":{"name":"pump-2.piko.test","keyAuthorization":"jHG30fHzMkZTfm1o4tTl4sLErTUI6hdZmAc9ECIDd5Y.1dt1CsNzIGRrM8niCfS49ZjdPkFoKEHwuLkN0LSDnfY"},"expiresAtMs":1798989190546,"keptUntilMs":1798989190546}');
INSERT INTO public.piko_records VALUES ('\x34cd71b2e2d6ba0346fe8d5d5ed580376b45c6226cc5379afb0d1f7bb3cc17bb', 'acme-challenge', 56, 1798989191265, '{"kind":"acme-challenge","key":"tls-alpn-01 www.customer.test","counter":1798988591265,"nodeId":"n1","value":{"name":"www.customer.test","keyAuthorization":"8u2qrMrEUk40YinzLwbKuTHRWNxNXmYgB5fmevIEMRs.1dt1CsNzIGRrM8niCfS49ZjdPkFoKEHwuLkN0LSDnfY"},"expiresAtMs":1798989191265,"keptUntilMs":1798989191265}');
INSERT INTO public.piko_records VALUES ('\x47c45c9ed853b1d8d872c73bd13897705f02448b34a01e202fc4c2cd98f7ea23', 'acme-challenge', 57, 1798989191267, '{"kind":"acme-challenge","key":"tls-alpn-01 store.piko.test","counter":1798988591267,"nodeId":"n1","value":{"name":"store.piko.test","keyAuthorization":"_nodSRfpx3hzK8IuT3EbaRxAWIX8lXCxKQ9qItCt-ZQ.1dt1CsNzIGRrM8niCfS49ZjdPkFoKEHwuLkN0LSDnfY"},"expiresAtMs":1798989191267,"keptUntilMs":1798989191267}');
INSERT INTO public.piko_records VALUES ('\x7b249589a56344b8b3255ead2c8af4d96ad0e912772c9e81ae68b30035603030', 'acme-challenge', 58, 1798989185638, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-1.piko.test","counter":1798988585923,"nodeId":"n1","value":{"name":"pump-1.piko.test","keyAuthorization":"Rt5gjSheIKJollabOgtFKDZu8DWFHpusk81lUYKAY_k.1dt1CsNzIGRrM8niCfS49ZjdPkFoKEHwuLkN0LSDnfY"},"expiresAtMs":1798988585922,"keptUntilMs":1798989185638}');
INSERT INTO public.piko_records VALUES ('\x259a3d08b52dd09cdee989dc5ecfb331c41aabb1d4a517dd1d8602ce2fc9097c', 'acme-challenge', 59, 1798989187394, '{"kind":"acme-challenge","key":"tls-alpn-01 public-ann--web.piko.test","counter":1798988587674,"nodeId":"n1","value":{"name":"public-ann--web.piko.test","keyAuthorization":"zdZDNvkcvHZVBmdxDKQgFL8Pk6BFCPkC0QXCxKNj_bg.1dt1CsNzIGRrM8niCfS49ZjdPkFoKEHwuLkN0LSDnfY"},"expiresAtMs":1798988587674,"keptUntilMs":1798989187394}');
INSERT INTO public.piko_records VALUES ('\x69078d3f15fbb97e204bef51c9737f5001d866d25dd1b220892b2b8f8957df96', 'acme-certificate', 60, 4952588585000, '{"kind":"acme-certificate","key":"pump-1.piko.test","counter":1798988586501,"nodeId":"n1","value":{"chain":"-----BEGIN CERTIFICATE-----\nMIIBljCCATygAwIBAgIIIPGn0QA3pKMwCgYIKoZIzj0EAwIwKDEmMCQGA1UEAxMd\nUGViYmxlIEludGVybWVkaWF0ZSBDQSA1YzBlMDAwIBcNMjcwMTAzMTUwMzA2WhgP\nMjEyNjEyMTAxNTAzMDVaMAAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAASRTtJ3\n5gF93+R69NvzArSkVCX1qL4Z/XfXiR5LkKtRWhyDyp3qvBYYbHGaso6XzlmxU6sp\ngq+xKU6/fke1k+mVo3YwdDAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAwwCgYIKwYB\nBQUHAwEwDAYDVR0TAQH/BAIwADAfBgNVHSMEGDAWgBR6UMqh2HxxUFcbQl5JXDYw\nVjVk3zAeBgNVHREBAf8EFDASghBwdW1wLTEucGlrby50ZXN0MAoGCCqGSM49BAMC\nA0gAMEUCICvPRmuJ3r5V4nZpYUDYjGqhgLOmq5dE2UCkBQmsEwhhAiEA7wh031Q2\n6j9TjRB1b6vGPqM2dgfPQeyVC+2KPEdqV3M=\n-----END CERTIFICATE-----\n-----BEGIN CERTIFICATE-----\nMIIBtzCCAV6gAwIBAgIIbu3d13cMmm0wCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgN2U3NzYwMCAXDTI3MDEwMzE1MDI1NVoYDzIwNTcwMTAz\nMTUwMjU1WjAoMSYwJAYDVQQDEx1QZWJibGUgSW50ZXJtZWRpYXRlIENBIDVjMGUw\nMDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABGhKY9qp+daQfQShKJiCGmKnfPM/\nauXjVa9W1pGE7fvFXXx4xFUl49elxm7BMGLY2xSLfpglZSrO86bHY4utfSyjeDB2\nMA4GA1UdDwEB/wQEAwIChDATBgNVHSUEDDAKBggrBgEFBQcDATAPBgNVHRMBAf8E\nBTADAQH/MB0GA1UdDgQWBBR6UMqh2HxxUFcbQl5JXDYwVjVk3zAfBgNVHSMEGDAW\ngBTRkZrVP9YPhhq4pGdEkFZhsUkugzAKBggqhkjOPQQDAgNHADBEAiAHpQBouQqZ\nf3dihB9RTWCFA0s45Nx6MyxwpMNygCdOigIgMMqfN5cHDHjMcTlWIy2/8V593qpd\nmC0iHqxu9tb4WA8=\n-----END CERTIFICATE-----\n","key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgLyfxPFPu/9FM9Uup\ngLnZp39JP+j1PHRqJNiO8BMd9/2hRANCAASRTtJ35gF93+R69NvzArSkVCX1qL4Z\n/XfXiR5LkKtRWhyDyp3qvBYYbHGaso6XzlmxU6spgq+xKU6/fke1k+mV\n-----END PRIVATE KEY-----\n","directory":"https://127.0.0.1:32837/dir","notBeforeMs":1798988586000,"notAfterMs":4952588585000,"receivedMs":1798988586501,"earlierMs":[1798988585246]},"expiresAtMs":4952588585000,"keptUntilMs":4952588585000}');
INSERT INTO public.piko_records VALUES ('\x0a14a9d81adc2c456877481ee9aa649fdd6e4267c38e1af70cd7cad25713f046', 'acme-certificate', 61, 4952588586000, '{"kind":"acme-certificate","key":"public-ann--web.piko.test","counter":1798988588237,"nodeId":"n1","value":{"chain":"-----BEGIN CERTIFICATE-----\nMIIBnzCCAUWgAwIBAgIIGPm5qIlf7p0wCgYIKoZIzj0EAwIwKDEmMCQGA1UEAxMd\nUGViYmxlIEludGVybWVkaWF0ZSBDQSA1YzBlMDAwIBcNMjcwMTAzMTUwMzA3WhgP\nMjEyNjEyMTAxNTAzMDZaMAAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAS03lwi\nNEodVba1HMKneNCXb4v+dzEI497N3lHR03tX7MkeC1VzF5oSFwpB1fHpHVPV/tXN\nXVzWg6zCD8tBffhJo38wfTAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAwwCgYIKwYB\nBQUHAwEwDAYDVR0TAQH/BAIwADAfBgNVHSMEGDAWgBR6UMqh2HxxUFcbQl5JXDYw\nVjVk3zAnBgNVHREBAf8EHTAbghlwdWJsaWMtYW5uLS13ZWIucGlrby50ZXN0MAoG\nCCqGSM49BAMCA0gAMEUCIDTyECUT+Pc/zx6m3mDxqArBLC01bPTSVts3CTCBgNok\nAiEAjbPn8/40hEs/oXZpg47pQBFiUq/sAB8wOE6HC0NkjiU=\n-----END CERTIFICATE-----\n-----BEGIN CERTIFICATE-----\nMIIBtzCCAV6gAwIBAgIIbu3d13cMmm0wCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgN2U3NzYwMCAXDTI3MDEwMzE1MDI1NVoYDzIwNTcwMTAz\nMTUwMjU1WjAoMSYwJAYDVQQDEx1QZWJibGUgSW50ZXJtZWRpYXRlIENBIDVjMGUw\nMDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABGhKY9qp+daQfQShKJiCGmKnfPM/\nauXjVa9W1pGE7fvFXXx4xFUl49elxm7BMGLY2xSLfpglZSrO86bHY4utfSyjeDB2\nMA4GA1UdDwEB/wQEAwIChDATBgNVHSUEDDAKBggrBgEFBQcDATAPBgNVHRMBAf8E\nBTADAQH/MB0GA1UdDgQWBBR6UMqh2HxxUFcbQl5JXDYwVjVk3zAfBgNVHSMEGDAW\ngBTRkZrVP9YPhhq4pGdEkFZhsUkugzAKBggqhkjOPQQDAgNHADBEAiAHpQBouQqZ\nf3dihB9RTWCFA0s45Nx6MyxwpMNygCdOigIgMMqfN5cHDHjMcTlWIy2/8V593qpd\nmC0iHqxu9tb4WA8=\n-----END CERTIFICATE-----\n","key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgTNnu2Mew81D1MgGN\nK+Z4irqQD3QBErn9sfsdRHnBr1mhRANCAAS03lwiNEodVba1HMKneNCXb4v+dzEI\n497N3lHR03tX7MkeC1VzF5oSFwpB1fHpHVPV/tXNXVzWg6zCD8tBffhJ\n-----END PRIVATE KEY-----\n","directory":"https://127.0.0.1:32837/dir","notBeforeMs":1798988587000,"notAfterMs":4952588586000,"receivedMs":1798988588237,"earlierMs":[]},"expiresAtMs":4952588586000,"keptUntilMs":4952588586000}');
INSERT INTO public.piko_records VALUES ('\x9e88bf131516b0e1e3ae12d84f8dc5434ce560c899a2d58d37afaf9c5fb8580f', 'agent-sighting', 62, NULL, '{"kind":"agent-sighting","key":"pump-6","counter":1798988588330,"nodeId":"n1","value":{"update":{"group":"canary","bucket":7,"keys":["0123456789abcdef"],"failure":{"version":"9.0.0","attempt":0,"reason":"not-connected","message":"the new version did not connect – rolled back"},"build":{"version":"1.1.0","sha256":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"},"previous":{"version":"0.9.0","sha256":"bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"},"on_probation":true},"atMs":1798988582668,"version":"1.1.0","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-6"]}}');
INSERT INTO public.piko_records VALUES ('\x5d8c8d924306cbcd9a41b299099abb8b7e5587a19d438013acd67db86b8563df', 'agent-sighting', 63, NULL, '{"kind":"agent-sighting","key":"pump-1","counter":1798988588331,"nodeId":"n1","value":{"update":{"group":"canary","bucket":7,"keys":["0123456789abcdef"],"failure":{"version":"9.0.0","attempt":0,"reason":"not-connected","message":"the new version did not connect – rolled back"},"build":{"version":"1.1.0","sha256":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"},"previous":{"version":"0.9.0","sha256":"bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"},"on_probation":true},"atMs":1798988588326,"version":"1.1.0","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-1"]}}');
INSERT INTO public.piko_records VALUES ('\xb6eb8fe9c4bb69bdf5b6f55ad218b3310f9cb1c64be785cd486a286ae8777137', 'agent-candidate', 64, 1798991289939, '{"kind":"agent-candidate","key":"pump-5","counter":1798988589940,"nodeId":"n1","value":{"agent":{"publicKey":"21aVTEORxvOMl2HNcesqCmMhDqxPa8srH4Lls0MOjsU","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"7f72688120a98908","enrolledAtMs":1798988580277,"waiting":{"cause":"reimaged","address":"127.0.0.1","platform":"linux-x64"}},"replaces":"iGelrhYbohZlb0qHuPpHAxIs_ruWy0B5KX4GvzzY0ro","presented":"7f72688120a98908"},"expiresAtMs":1798991289939,"keptUntilMs":1798991289939}');
INSERT INTO public.piko_records VALUES ('\x8b00eccad939bfa6ea76b7167ecb66ff57b316ff96c9f11ced64b6204112bf8a', 'lease', 65, 1799075000453, '{"kind":"lease","key":"acme","counter":1798988590453,"nodeId":"n1","value":{"holder":"n1","untilMs":1798988600453},"expiresAtMs":1799075000453,"keptUntilMs":1799075000453}');


--
-- Data for Name: piko_usage; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_usage VALUES ('2027-01-03T15.24a6d614ee7fbadb', 'n1', 1798988576781, NULL, 6615, '{"sinceMs":1798988576781,"tenants":[["reused",[0,0,0,0,0],[],1798988579002],["",[0,0,0,0,0],[["pump-6",[0,0,0,0,783]],["public-ann--web",[0,0,0,0,1307]],["pump-1",[3,258,15,20,4229]]]]],"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2027-01-03T15.53d97d03bb27bec8', 'n2', 1798988577072, NULL, 0, '{"sinceMs":1798988577072,"tenants":[],"nodeId":"n2"}');
INSERT INTO public.piko_usage VALUES ('2027-01-03T15.9c025b5be5a5929f', 'n1', 1798988575886, NULL, 0, '{"sinceMs":1798988575886,"tenants":[],"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2027-01-03T15.adfcd9ea690a607b', 'n1', 1798988589622, 1798988589679, 0, '{"sinceMs":1798988589622,"tenants":[],"openAtMs":1798988589679,"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2027-01-03T15.c32a4fa0961f59bf', 'n1', 1798988592684, NULL, 0, '{"sinceMs":1798988592684,"tenants":[],"nodeId":"n1"}');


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

\unrestrict 8V9bMxBGkFLpv5gveP2hEYPmD21jznwhzs4j4oIzv1CQX8QWizEAnHded5XVQKL

