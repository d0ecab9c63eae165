--
-- PostgreSQL database dump
--

\restrict hVKWKbbxELgZsXuxhNDLiLxW0ncAPQGvOs6iw3JQ1S0ZYt7yqzziXIottMnqxlo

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

INSERT INTO public.piko_head VALUES (64, 1799159806645);


--
-- Data for Name: piko_records; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_records VALUES ('\x55dfae0f27b8c3601d90ade942c7cd093af920ba43783170262378f121e291b1', 'release-rollback', 1, 1833374208000, '{"kind":"release-rollback","key":"0.9.1/65eb1f62cc76f9ff/42cd701d19073522","counter":1799159807526,"nodeId":"n1","value":{"jws":"eyJhbGciOiJFUzI1NiIsImtpZCI6IjY1ZWIxZjYyY2M3NmY5ZmYifQ.cGlrbyByb2xsYmFjayBzdGF0ZW1lbnQgMQp7InZlcnNpb24iOiIwLjkuMSIsImZyb20iOlsiMTYwMDVkOWRkNTRjYTcxZGFiOGIwODY0Yjc3NjVlMzAyNWIzOGI1ODMyNjQ2YmRlNjc2NDIwYzk3NDRmMjZjMSJdLCJ0byI6W3sidmVyc2lvbiI6IjAuOS4wIiwic2hhMjU2IjoiM2Y1OWE3ODAxM2UwODk5NzFkNDA2NDc3YjU2YmM5YjdhNjc3MzBhNThmZTQyMTkzNmY1NWIyYmNiZTJkYzJhYyJ9XSwiZXhwIjoxODAxNzUxODA4fQ.ZTCfzeInmGZY11smYcMndQ12N1CUEkSF-0aNWhh03w2XJZgUEJ8-rc4z-PNzJY-RMrjibMB9ht30GoiNQqK3Mg","endsAtMs":1801751808000},"expiresAtMs":1833374208000,"keptUntilMs":1833374208000}');
INSERT INTO public.piko_records VALUES ('\x0a32d842f7e7de6de44eb63a4e9674ee74c92740dc4fdfdc5d3df0a0e80e2c92', 'release-withdrawal', 2, NULL, '{"kind":"release-withdrawal","key":"0.9.2","counter":1799159808603,"nodeId":"n1","value":{}}');
INSERT INTO public.piko_records VALUES ('\xb5dbbdb84ed039d03995c6c188fdbc80d9c6fcf22956052cf90ccf6484f303f5', 'release-signature', 3, 1804343808000, '{"kind":"release-signature","key":"0.9.2/65eb1f62cc76f9ff","counter":1799159808634,"nodeId":"n1","keptUntilMs":1804343808000}');
INSERT INTO public.piko_records VALUES ('\xb07bff68b245834d2d006a6045055200c5d35fbd68833b91e3e6357665304cd4', 'release-signature', 4, 1804343815000, '{"kind":"release-signature","key":"1.2.3/65eb1f62cc76f9ff","counter":1799159814493,"nodeId":"n1","value":{"jws":"eyJhbGciOiJFUzI1NiIsImtpZCI6IjY1ZWIxZjYyY2M3NmY5ZmYifQ.cGlrbyByZWxlYXNlIG1hbmlmZXN0IDEKeyJ2ZXJzaW9uIjoiMS4yLjMiLCJmaWxlcyI6W3sibmFtZSI6InBpa29fMS4yLjMuY2pzIiwicGxhdGZvcm0iOiJub2RlIiwic2l6ZSI6NDM2NTAwNSwic2hhMjU2IjoiM2VhOGRjMjk1OGQyYjRjZDY5ZTk0ZjFjMzk4YWEwZTU1MTAxNWZmYzA2ZDA2YTM5MjE5MTU5YmM5MmIxZjdkNSJ9XSwiZXhwIjoxODAxNzUxODE1fQ.zXDmfsyDnXwsyEWPNsnpcQ7pf5rh_eVklOOiS9CsuAOFyPYNPGwKEr5PkCgda7D8CRZbtk4s1W8t3qZHUFv9Jw","endsAtMs":1801751815000},"expiresAtMs":1804343815000,"keptUntilMs":1804343815000}');
INSERT INTO public.piko_records VALUES ('\xf03fbdc15f21d44ba76aafcc21bfde02626b05d3e88152850d07f225c96124f8', 'tenant', 5, NULL, '{"kind":"tenant","key":"acme","counter":1799159812088,"nodeId":"n1","value":{"sinceMs":1799159812084,"settings":{"auth":{"hmac_secret_key":"a-key-of-the-tenant-acme-for-tests-only-01"},"domains":["acme.example.com"],"limits":{"endpoints":3,"connections":5,"requests_in_flight":7,"bytes_per_second":1000000}},"incarnation":"bd78788b-9f96-41c2-8d0b-962f3d5ca297"}}');
INSERT INTO public.piko_records VALUES ('\x3d9cb0a300c30acc7602b3847778f4c0b978e0a3f25bbe2bec1ead85d2c700d6', 'tenant', 6, 1801751812213, '{"kind":"tenant","key":"gone","counter":1799159812213,"nodeId":"n1","keptUntilMs":1801751812213}');
INSERT INTO public.piko_records VALUES ('\x4ad087e922cfe14537ce0597a787e9dc2d3c6efcff2d3cb4bd0f679910691ea0', 'tenant', 7, NULL, '{"kind":"tenant","key":"reused","counter":1799159814011,"nodeId":"n1","value":{"sinceMs":1799159814011,"settings":{},"incarnation":"69b5e645-caf9-4003-aaad-ce7bc1ce6a81"}}');
INSERT INTO public.piko_records VALUES ('\xdcd1282022d284ae4d2feec693f069b79dbc1a7c46920121b19114fc800aca31', 'tenant-deletion', 8, NULL, '{"kind":"tenant-deletion","key":"gone","counter":1799159812252,"nodeId":"n1","value":{"atMs":1799159812251,"tombstone":1799159812213,"fileRules":[]}}');
INSERT INTO public.piko_records VALUES ('\xe25170a6ad11a5507e71062f935c3a0a7608f3da2cc5e0ef893acd024c419793', 'tenant-deletion', 9, NULL, '{"kind":"tenant-deletion","key":"reused","counter":1799159813248,"nodeId":"n1","value":{"atMs":1799159813248,"tombstone":1799159813234,"fileRules":[]}}');
INSERT INTO public.piko_records VALUES ('\x1c0d86f931ebf6f649f68d1d4cba6a71f97ecafba1566249aa714d68630d3971', 'revocation', 10, NULL, '{"kind":"revocation","key":"jti:stolen","counter":1799159812309,"nodeId":"n1","value":{"sinceMs":1799159812309}}');
INSERT INTO public.piko_records VALUES ('\x330c8d7c96221e75f6a4068547b190bddab78e7ddb99e2525a7a18c6ffe92120', 'revocation', 11, NULL, '{"kind":"revocation","key":"acme/sub:lost-device","counter":1799159833315,"nodeId":"n1","value":{"sinceMs":1799159833314}}');
INSERT INTO public.piko_records VALUES ('\xc23daf3d4a247bfaaffbc17dc0fd80b330ef0de8f9042e213fea88fea9fc97f5', 'revocation', 12, 7258118400000, '{"kind":"revocation","key":"jti:found","counter":1799159833335,"nodeId":"n1","keptUntilMs":7258118400000}');
INSERT INTO public.piko_records VALUES ('\x6b23c21abaced45e5a974bd3cec8953ecb47e080c6380512ad68e3f2e6223426', 'block', 13, 1799163412393, '{"kind":"block","key":"shop","counter":1799159812393,"nodeId":"n1","value":{"sinceMs":1799159812393,"reason":"abuse"},"expiresAtMs":1799163412393,"keptUntilMs":1799163412393}');
INSERT INTO public.piko_records VALUES ('\x1f4f6961f2846ca79a7b7ab7726143945b4bf688ae1cfcf1e910555dcfd2238a', 'block', 14, 1799163412445, '{"kind":"block","key":"blog","counter":1799159812445,"nodeId":"n1","value":{"sinceMs":1799159812445},"expiresAtMs":1799163412445,"keptUntilMs":1799163412445}');
INSERT INTO public.piko_records VALUES ('\xe6144018655a2e065431743f12bbdd5eb35bbf15d748e48ed8180e3df7039c50', 'capture', 15, 1799163712481, '{"kind":"capture","key":"wiki","counter":1799159812481,"nodeId":"n1","value":{"id":"49724207-281c-48e2-a658-66d782c98feb","sinceMs":1799159812481,"untilMs":1799160112481},"expiresAtMs":1799163712481,"keptUntilMs":1799163712481}');
INSERT INTO public.piko_records VALUES ('\xd9aac56016ad82da6cee922e2158dc387197e32751a47f07d5ba9c2050d2ab86', 'share', 16, 1830695812521, '{"kind":"share","key":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa","counter":1799159812521,"nodeId":"n1","value":{"sinceMs":1799159812521,"weight":7,"priority":1},"expiresAtMs":1830695812521,"keptUntilMs":1830695812521}');
INSERT INTO public.piko_records VALUES ('\x666c38ec84b35576d177b7925448349e9af4806524d76df35fe8f342150eddcc', 'service', 17, NULL, '{"kind":"service","key":"db","counter":1799159812578,"nodeId":"n1","value":{"via":"site","target":"db.test:5432","protocol":"tcp","sinceMs":1799159812577}}');
INSERT INTO public.piko_records VALUES ('\xc66bd15d152ff6df4732db848119058ed4dc7ce1aa917f1a92ce811cfd3ef054', 'service', 18, NULL, '{"kind":"service","key":"crm","counter":1799159812714,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","serverName":"crm.internal","rootCas":"-----BEGIN CERTIFICATE-----\nMIIBjzCCATWgAwIBAgIIGavrCaHQbTwwCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNWViNTljMCAXDTI3MDEwNTE0MzY0NVoYDzIwNTcwMTA1\nMTQzNjQ1WjAgMR4wHAYDVQQDExVQZWJibGUgUm9vdCBDQSA1ZWI1OWMwWTATBgcq\nhkjOPQIBBggqhkjOPQMBBwNCAASuFxOXIWL1Iy6MGJUrM6fRLP0tyouBEUpF45mN\nlLemyypXZfLDHaQohASIVp8NoV6OWvMmdNrYUPe29qrQ/O/Do1cwVTAOBgNVHQ8B\nAf8EBAMCAoQwEwYDVR0lBAwwCgYIKwYBBQUHAwEwDwYDVR0TAQH/BAUwAwEB/zAd\nBgNVHQ4EFgQUhPRVjUqkkEfyOl/k4Z9+RU60RYwwCgYIKoZIzj0EAwIDSAAwRQIh\nAOm5TcIgYLw7DfWiG0MOOGfihrqkjaM6e2PfpLc0nvIbAiAiFlDjbsirT+Hgnt3A\ncCPM/hYXG07EhkYluUbqz4BXIQ==\n-----END CERTIFICATE-----\n","sinceMs":1799159812714}}');
INSERT INTO public.piko_records VALUES ('\x8a252a3317d9ed4f6edfab002bf937d9e53286b64198812f2d9a1169d3a4fb97', 'service', 19, NULL, '{"kind":"service","key":"printer","counter":1799159812783,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","insecureSkipVerify":true,"sinceMs":1799159812783}}');
INSERT INTO public.piko_records VALUES ('\x7e2638638c53a2e6e1378cf50e169061f4024c33163eae6e4c70d70204e1ecb9', 'port', 20, NULL, '{"kind":"port","key":"11280","counter":1799159812978,"nodeId":"n1","value":{"endpointId":"ssh","tenantId":"acme","incarnation":"bd78788b-9f96-41c2-8d0b-962f3d5ca297","networks":["192.0.2.0/24"],"isPublic":false,"untilMs":1799163412976}}');
INSERT INTO public.piko_records VALUES ('\xf9bba8e2674b354447e8103e310a48be729926b4eaa5ec4f77cf52e9162607ce', 'access-rule', 21, NULL, '{"kind":"access-rule","key":"docs","counter":1799159813080,"nodeId":"n1","value":{"endpoint":"www","tenant":"","settings":{"path":"/docs","networks":["192.0.2.0/24"],"rate":"10/s","allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\x237971de343e39c4d06e1bd9b992d412ec2a9bbc8ab67b5a3971291949e4dae5', 'access-rule', 22, NULL, '{"kind":"access-rule","key":"pumps","counter":1799159813108,"nodeId":"n1","value":{"endpoint":"pump-*","tenant":"","settings":{"allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\xb7a3821145e707373d14d47ba1613a74191ec07f4464dd366e191475405becbf', 'access-rule', 23, NULL, '{"kind":"access-rule","key":"crm","counter":1799159813127,"nodeId":"n1","value":{"endpoint":"crm","tenant":"","settings":{"allow":["forward"],"forward_url":"http://127.0.0.1:9/auth","forward_headers":["Authorization"]}}}');
INSERT INTO public.piko_records VALUES ('\x37bf1815b38be376962f6575ab77d0c35c63d917f5a0721bd23a882911134200', 'access-rule', 24, NULL, '{"kind":"access-rule","key":"ops","counter":1799159813150,"nodeId":"n1","value":{"endpoint":"ops","tenant":"acme","settings":{"allow":["token"],"claims":{"realm_access/roles":["ops"],"email":["*@example.com"]}}}}');
INSERT INTO public.piko_records VALUES ('\xc6a5381f6692d03647477d4f226a5056e6afd080a0e5feb46e1e632c1c4907bf', 'access-rule', 25, NULL, '{"kind":"access-rule","key":"inherited","counter":1799159813221,"nodeId":"n1","value":{"endpoint":"old","tenant":"reused","settings":{"allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\xf98edd003f2322e674b70ae0a07986608f705f09cc6e63acfab9914cf18da53f', 'access-rule', 26, NULL, '{"kind":"access-rule","key":"renewed","counter":1799159814034,"nodeId":"n1","value":{"endpoint":"new","tenant":"reused","settings":{"allow":["public"]},"tenantDeletedAtMs":1799159813248}}');
INSERT INTO public.piko_records VALUES ('\xc3b2034a4a47d9deef43dc9d96807ce45a8b2d60221eed040b0592b2465a85a6', 'tenant-reuse', 27, NULL, '{"kind":"tenant-reuse","key":"reused","counter":1799159814002,"nodeId":"n1","value":{"atMs":1799159814002}}');
INSERT INTO public.piko_records VALUES ('\xab6875ce313436a8c280bc131801d411defebda029bcce8232d62551e256536f', 'rollout', 28, NULL, '{"kind":"rollout","key":"canary","counter":1799159814668,"nodeId":"n1","value":{"version":"1.2.3","percent":100,"paused":false,"attempt":1}}');
INSERT INTO public.piko_records VALUES ('\x1c0a087034de6d1827b76c93dedf291e1f950cf0152aae15a72287c64457ab04', 'rollout', 29, NULL, '{"kind":"rollout","key":"default","counter":1799159814786,"nodeId":"n1","value":{"version":"1.2.3","percent":10,"paused":true,"attempt":0}}');
INSERT INTO public.piko_records VALUES ('\x948411ec4d213efa8f7b224b79b92561e08c10dfbfb0ac9290f8c8bfdb7a84be', 'agent-signing-key', 30, NULL, '{"kind":"agent-signing-key","key":"545afe572185dd48","counter":1799159814808,"nodeId":"n1","value":{"secret":"JzmY8ELszD2EQVYwYPfphQSktidwZfgSOh6bYHPsymc","createdAtMs":1799159814802}}');
INSERT INTO public.piko_records VALUES ('\x9936baa981ebadaf05aba9132649140615bcc2dec9877484e0946c2163c16388', 'join-key', 31, 1799851014801, '{"kind":"join-key","key":"c9e9347ada70e637","counter":1799159814817,"nodeId":"n1","value":{"hash":"c9e9347ada70e637c3ecc93fe36b17f7cf7db8399ecb0a2b66adf5921e49147a","names":"pump-*","listen":["{name}","{name}--*"],"shared":["pumps"],"reenroll":"approve","uses":10,"tenantId":"","labels":{"site":"north"},"needsApproval":true,"createdAtMs":1799159814801,"endsAtMs":1799246214801},"expiresAtMs":1799851014801,"keptUntilMs":1799851014801}');
INSERT INTO public.piko_records VALUES ('\x7fc6568cd2ea3500e0a89d311ef84beb923fb0d02d60aa3ccf3557716705757b', 'join-key', 32, 1799851014829, '{"kind":"join-key","key":"1e41c923b9ecbd06","counter":1799159814829,"nodeId":"n1","value":{"hash":"1e41c923b9ecbd069685e7fa82d67730b4116ad5ce1f860fea3a5eaae0452378","names":"till-1","listen":["{name}","{name}-*"],"shared":[],"reenroll":"never","uses":1,"tenantId":"acme","labels":{},"needsApproval":true,"tenantIncarnation":"bd78788b-9f96-41c2-8d0b-962f3d5ca297","createdAtMs":1799159814829,"endsAtMs":1799246214829},"expiresAtMs":1799851014829,"keptUntilMs":1799851014829}');
INSERT INTO public.piko_records VALUES ('\xa7d5e5b6189e15a7bd214ef7ecd4a575d20f73d949f232ce50fbb4658b9be8a3', 'agent', 33, NULL, '{"kind":"agent","key":"acme/till-1","counter":1799159815735,"nodeId":"n1","value":{"publicKey":"srJZLamEsXR8sJAOIDr1HpTcDm-3LBqBwXzCFyGe4rU","state":"pending","labels":{},"listen":["till-1","till-1-*"],"joinKeyId":"1e41c923b9ecbd06","enrolledAtMs":1799159815592,"tenantIncarnation":"bd78788b-9f96-41c2-8d0b-962f3d5ca297","waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\xe6d179cc0849602e010d5cb8ac22bf413eb08e581e80e9d56679cc1d057c26ef', 'agent', 34, NULL, '{"kind":"agent","key":"pump-5","counter":1799159818188,"nodeId":"n1","value":{"publicKey":"r70-fZET6sja8cY04HfW9BwMR8pNEXeRDe86b5hkMe8","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"c9e9347ada70e637","enrolledAtMs":1799159818170,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x688def6e2f97ee6920b746916a0e75ce3ed770828eb0b04f494f34bed4a5198d', 'agent', 35, NULL, '{"kind":"agent","key":"pump-3","counter":1799159817104,"nodeId":"n1","value":{"publicKey":"uKdikaGRjNvWh__oiGhtJJ8de_wP08iWuJ8-1TP0Ubc","state":"removed","labels":{"site":"north"},"listen":["pump-3","pump-3--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"c9e9347ada70e637","enrolledAtMs":1799159817041,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x12b0b27e64a4484ad748ff9754d38da4e155c0b5ae588117e18706095bc609b8', 'agent', 36, 1801751818318, '{"kind":"agent","key":"pump-4","counter":1799159818691,"nodeId":"n1","keptUntilMs":1801751818318}');
INSERT INTO public.piko_records VALUES ('\xc5408102b41ff15ad141514f71baccdafd8b8108f389509d9b13703d608b7f66', 'agent', 37, NULL, '{"kind":"agent","key":"pump-6","counter":1799159818863,"nodeId":"n1","value":{"publicKey":"gFOHpbS4LfpSKSgO83X2JJMhwMBTiI8yDL_nMoD5eWQ","state":"approved","labels":{"site":"north"},"listen":["pump-6","pump-6--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"c9e9347ada70e637","enrolledAtMs":1799159818838}}');
INSERT INTO public.piko_records VALUES ('\x2171baf6bf4ddbefe2450b00f07d2abbcee12fc05bfb8768462b3a9a14890438', 'agent', 38, NULL, '{"kind":"agent","key":"pump-1","counter":1799159823360,"nodeId":"n1","value":{"publicKey":"MA8Ov52CarGChw85UyuM47hYVF9xK4B_8fT0D0Qf-so","state":"approved","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"c9e9347ada70e637","enrolledAtMs":1799159823308}}');
INSERT INTO public.piko_records VALUES ('\xf3cc15bc44bf48793822ef3ba0f840f005c2208428fb446187387b3730bddd75', 'agent', 39, NULL, '{"kind":"agent","key":"pump-2","counter":1799159816494,"nodeId":"n1","value":{"publicKey":"nZkWkhPUBZZBA5gNRoVJwrjbXOW3tgH-oGit2SApW98","state":"approved","labels":{"site":"north"},"listen":["pump-2","pump-2--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"c9e9347ada70e637","enrolledAtMs":1799159816445}}');
INSERT INTO public.piko_records VALUES ('\x9d25e7af6ccadd4e151f411fcf51b5e8c3ecac95e55c55e33d78179616128374', 'agent-removal', 40, NULL, '{"kind":"agent-removal","key":"pump-3 1799159817041","counter":1799159818226,"nodeId":"n1","value":{}}');
INSERT INTO public.piko_records VALUES ('\xd5bf79ca9d98544978c15a47e2f2df4a824967d2cf37f83462f4542cb3161364', 'agent-removal', 41, 1801751818325, '{"kind":"agent-removal","key":"pump-4 1799159817614","counter":1799159818325,"nodeId":"n1","keptUntilMs":1801751818325}');
INSERT INTO public.piko_records VALUES ('\x86048a74458c00b6af1b6e01ef61f245652ffe3c2d4c3e2429f2a9d2116b1416', 'cleared-agent', 42, 1799332614801, '{"kind":"cleared-agent","key":"pump-4 1799159817614 Jdg-DsR9yn2exCpLmfxu9NVaRYw40ukvq1D3WAua37E","counter":1799159818294,"nodeId":"n1","value":{"joinKeyId":"c9e9347ada70e637"},"expiresAtMs":1799332614801,"keptUntilMs":1799332614801}');
INSERT INTO public.piko_records VALUES ('\x91f3caf9bbcda882ffc6c2ca11be6ec4b1ed91c7da2ae9cb6718d6b621efca9d', 'acme-account', 43, NULL, '{"kind":"acme-account","key":"511d8ee4ab8553976f9c4130e2c89788fc0945633e68423e4feb7e66bbc16ee1","counter":1799159822311,"nodeId":"n1","value":{"key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgJxjRhcJ8vI7QFzgq\nupBgqf1RZ26rKDgma8YXIMUhskuhRANCAATArjqRRT4N6+QEta9uN7GiLnSlYHfL\nMjXsVoaqW2CTNz9UbnE17HwSLAE/+l8DahC/lDEpAIqP4QoUM3/R1HDw\n-----END PRIVATE KEY-----\n","url":"https://127.0.0.1:43415/my-account/7c72223fe108e1cf","replacedMs":1799159822311}}');
INSERT INTO public.piko_records VALUES ('\xf95edd472bfc855a791887ff8533797a7ba46fbf677f63092467c7c97e3756d0', 'acme-request', 44, 1799246222552, '{"kind":"acme-request","key":"pump-6.piko.test","counter":1799159822552,"nodeId":"n1","value":{"id":"fcd69171-ceda-483d-9c78-a5605a035785","certificate":"pump-6.piko.test 0"},"expiresAtMs":1799246222552,"keptUntilMs":1799246222552}');
INSERT INTO public.piko_records VALUES ('\x5fec715105aabe6451c2328c211d7a569be3081cdb3620e7dee98d67668acb30', 'acme-request', 45, 1799246227042, '{"kind":"acme-request","key":"pump-1.piko.test","counter":1799159827042,"nodeId":"n1","value":{"id":"cb1e2f6d-c30d-4e64-a935-8244c600ab80","certificate":"pump-1.piko.test 1799159826736"},"expiresAtMs":1799246227042,"keptUntilMs":1799246227042}');
INSERT INTO public.piko_records VALUES ('\x2c002f33a12dd7ad461f69c4ea98caa26afcf18ca2c54fff9a274c950a7c4443', 'acme-progress', 46, 1799764621798, '{"kind":"acme-progress","key":"pump-6.piko.test","counter":1799159822645,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43415/dir","replacesMs":0,"admittedMs":1799159821798,"tenantId":"","failures":2,"challenge":"tls-alpn-01","settings":"22b91c8bd0d4e9b35fc8c4309cfa435cb7b08a49d67b9a50f73e9b3ae200e898","validationsFullMs":1799160542455,"error":"the authority responded with 429: rateLimited: too many","retryMs":1799246222645,"failedValidations":1,"requestId":"fcd69171-ceda-483d-9c78-a5605a035785","isLimited":true},"expiresAtMs":1799764621798,"keptUntilMs":1799764621798}');
INSERT INTO public.piko_records VALUES ('\xd1ee7989d5e3024ecf4973456bf0a7e18cf87abd1cb97fc030b63b2c74d19ce4', 'acme-progress', 47, 4952759827000, '{"kind":"acme-progress","key":"pump-1.piko.test","counter":1799159828446,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43415/dir","admittedMs":1799159826760,"tenantId":"","challenge":"tls-alpn-01","replacesMs":4952759827000,"failures":0,"urgentRenewals":1,"askMs":1799181428446,"renewMs":1799237204907,"urgentMs":1799239023493,"explanationUrl":"https://ca.test/incident"},"expiresAtMs":4952759827000,"keptUntilMs":4952759827000}');
INSERT INTO public.piko_records VALUES ('\xd6881bc7106300f4bc62a12fe6dd5331353217d103d762908386915650b1c9d1', 'acme-progress', 48, 4952759829000, '{"kind":"acme-progress","key":"public-ann--web.piko.test","counter":1799159830877,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43415/dir","admittedMs":1799159830877,"tenantId":"","account":"ann","challenge":"tls-alpn-01","replacesMs":4952759829000,"failures":0},"expiresAtMs":4952759829000,"keptUntilMs":4952759829000}');
INSERT INTO public.piko_records VALUES ('\xe5d18f9d2277cc1b6e4c0fc031c9123b1b8d8a3e04986320f8e0c2ee7d8b7962', 'acme-progress', 49, 1799764635303, '{"kind":"acme-progress","key":"pump-2.piko.test","counter":1799159835583,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43415/dir","replacesMs":0,"admittedMs":1799159835303,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"22b91c8bd0d4e9b35fc8c4309cfa435cb7b08a49d67b9a50f73e9b3ae200e898","orderUrl":"https://127.0.0.1:43415/my-order/aiK2Dvp0U4F025Qg4qyQVfnjA0FKmkzhVFwpQnc47Fg","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgk8xamSmmZnVV/Y6r\nHQ7MrzmuQ3nYhHLV0bxM/y6ZITqhRANCAASgGK4tTreT++3EBjemPrXnkKorEpAY\nSJWklyhuRRldG1aY9kO0NC3ydCAtAFw/nHm/DgqCz456p8quVLx0cos/\n-----END PRIVATE KEY-----\n","orderAccount":"ab9a34db706c42b00fa541ea998d0ac70a7181626859745d7b6416f06a6e61ae","orderedMs":1799159835583},"expiresAtMs":1799764635303,"keptUntilMs":1799764635303}');
INSERT INTO public.piko_records VALUES ('\x4d15a7ddf1c0de1fa44bcbf28ae92fa82da1f455cefdf1b3177faece4e421408', 'acme-progress', 50, 1799764637088, '{"kind":"acme-progress","key":"www.customer.test","counter":1799159837225,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43415/dir","replacesMs":0,"admittedMs":1799159837088,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"22b91c8bd0d4e9b35fc8c4309cfa435cb7b08a49d67b9a50f73e9b3ae200e898","orderUrl":"https://127.0.0.1:43415/my-order/im3NN6AtRE8TBoEfUty7CZZLqCitpeTEUa0onYfiKi0","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgv4ESnBSVVn1MwVFx\n0B4oRE5X/RyKAVohc8jElfTVkt2hRANCAATint6SiEIjpoE/vK1CyLyu6ceUOxTv\nCv+k20uIq0TKhSDp34HtVV3qMQSP0aWMUwXg0hZcj/XE5vAo2PlCUh/m\n-----END PRIVATE KEY-----\n","orderAccount":"ab9a34db706c42b00fa541ea998d0ac70a7181626859745d7b6416f06a6e61ae","orderedMs":1799159837225},"expiresAtMs":1799764637088,"keptUntilMs":1799764637088}');
INSERT INTO public.piko_records VALUES ('\xab21c8ce4f0196bb3bf5b01a72be35c182c8e5f2b53285225d197b2c8433b21d', 'acme-progress', 51, 1799764637088, '{"kind":"acme-progress","key":"store.piko.test","counter":1799159837245,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43415/dir","replacesMs":0,"admittedMs":1799159837088,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"22b91c8bd0d4e9b35fc8c4309cfa435cb7b08a49d67b9a50f73e9b3ae200e898","orderUrl":"https://127.0.0.1:43415/my-order/izgx1QJzKW6LtmzXKNCgo49obnno0EIW2dz5ZB6_UgY","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg2G2nWbCBRVU8emzW\nf6DcI4F6zxb35HP3JKbalnrZHZ2hRANCAARs6VK08qZuNmltNLuw0eyuZ/e0sBid\nKdTVGXVM1EcTfeF1eJpyYxVb1v5PyuryFr7UHkaOr5TjlsxNz3WKv9BA\n-----END PRIVATE KEY-----\n","orderAccount":"ab9a34db706c42b00fa541ea998d0ac70a7181626859745d7b6416f06a6e61ae","orderedMs":1799159837245},"expiresAtMs":1799764637088,"keptUntilMs":1799764637088}');
INSERT INTO public.piko_records VALUES ('\x235937f27db54d78a6b6455738141415562156f3a229be420cb2b3600aae2170', 'enrollment-ledger', 52, 1799163423308, '{"kind":"enrollment-ledger","key":"last","counter":1799159823308,"nodeId":"n1","value":{"nodeId":"n1","entries":[{"key":"pump-1","agent":{"publicKey":"MA8Ov52CarGChw85UyuM47hYVF9xK4B_8fT0D0Qf-so","state":"pending","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"c9e9347ada70e637","enrolledAtMs":1799159823308,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}},"address":"127.0.0.1"}]},"expiresAtMs":1799163423308,"keptUntilMs":1799163423308}');
INSERT INTO public.piko_records VALUES ('\x56443a65211ecff8be61c4c05712cdf10b1762696e84a15f0fab877bf728dc81', 'agent-change', 53, NULL, '{"kind":"agent-change","key":"pump-1","counter":1799159823399,"nodeId":"n1","value":{"labels":{"site":"south"},"listen":["pump-1","pump-1--*","pumps"],"enrolledAtMs":1799159823308}}');
INSERT INTO public.piko_records VALUES ('\x8f36b2bdcb4999a4d395f5cbb81d76d5b01d03df41d5a5801298eae991756ed1', 'acme-revocation', 54, 4952759825000, '{"kind":"acme-revocation","key":"pump-1.piko.test 1799159826736","counter":1799159827041,"nodeId":"n1","value":{"revokedMs":1799159827041},"expiresAtMs":4952759825000,"keptUntilMs":4952759825000}');
INSERT INTO public.piko_records VALUES ('\xc75f6565102fc0054ec416ebc3fd286a7a71f168d66cad96edf92b6977d4f968', 'acme-challenge', 55, 1799160435700, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-2.piko.test","counter":1799159835700,"nodeId":"n1","value":{"name":"pump-2.piko.test","keyAuthorization":"w-SrocA6IruxQXCDPZcEP-1E9xdr2rhLV_7uLmhfc6o.odYPLIH4kC15lnmydxDT5HKfnwwyPQ3C7ZGd0nC8IyU"},"expiresAtMs":1799160435700,"keptUntilMs":1799160435700}');
INSERT INTO public.piko_records VALUES ('\x34cd71b2e2d6ba0346fe8d5d5ed580376b45c6226cc5379afb0d1f7bb3cc17bb', 'acme-challenge', 56, 1799160437308, '{"kind":"acme-challenge","key":"tls-alpn-01 www.customer.test","counter":1799159837308,"nodeId":"n1","value":{"name":"www.customer.test","keyAuthorization":"oFNzJk8msiOSJlgCk2I4OU9StcjwJ-86VqfHTxdAyqI.odYPLIH4kC15lnmydxDT5HKfnwwyPQ3C7ZGd0nC8IyU"},"expiresAtMs":1799160437308,"keptUntilMs":1799160437308}');
INSERT INTO public.piko_records VALUES ('\x7b249589a56344b8b3255ead2c8af4d96ad0e912772c9e81ae68b30035603030', 'acme-challenge', 57, 1799160427292, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-1.piko.test","counter":1799159827645,"nodeId":"n1","value":{"name":"pump-1.piko.test","keyAuthorization":"Odbs1Ui0RhmLHpyuSLyY9dda7MxY0bfoixY05e3e9U0.odYPLIH4kC15lnmydxDT5HKfnwwyPQ3C7ZGd0nC8IyU"},"expiresAtMs":1799159827645,"keptUntilMs":1799160427292}');
INSERT INTO public.piko_records VALUES ('\x259a3d08b52dd09cdee989dc5ecfb331c41aabb1d4a517dd1d8602ce2fc9097c', 'acme-challenge', 58, 1799160429842, '{"kind":"acme-challenge","key":"tls-alpn-01 public-ann--web.piko.test","counter":1799159830192,"nodeId":"n1","value":{"name":"public-ann--web.piko.test","keyAuthorization":"-wj7kR4zTd7KTuXWoJHqGdSwhVp-4BowhOjjgOjXreI.odYPLIH4kC15lnmydxDT5HKfnwwyPQ3C7ZGd0nC8IyU"},"expiresAtMs":1799159830192,"keptUntilMs":1799160429842}');
INSERT INTO public.piko_records VALUES ('\x69078d3f15fbb97e204bef51c9737f5001d866d25dd1b220892b2b8f8957df96', 'acme-certificate', 59, 4952759827000, '{"kind":"acme-certificate","key":"pump-1.piko.test","counter":1799159828344,"nodeId":"n1","value":{"chain":"-----BEGIN CERTIFICATE-----\nMIIBlzCCATygAwIBAgIIezFBjMfdlbUwCgYIKoZIzj0EAwIwKDEmMCQGA1UEAxMd\nUGViYmxlIEludGVybWVkaWF0ZSBDQSAzYjYxOGEwIBcNMjcwMTA1MTQzNzA4WhgP\nMjEyNjEyMTIxNDM3MDdaMAAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAS69OZI\nc323VjeRTaiKnU7JSMC4OSfEjC9HgyFaTu6lyTAjGJj57hRG+oOg0dZX5yJU0Wy3\nQGTQDbolOVI6SJNyo3YwdDAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAwwCgYIKwYB\nBQUHAwEwDAYDVR0TAQH/BAIwADAfBgNVHSMEGDAWgBR93JXD4ZAzzuGICMp48q5R\nQ6h1MzAeBgNVHREBAf8EFDASghBwdW1wLTEucGlrby50ZXN0MAoGCCqGSM49BAMC\nA0kAMEYCIQDK7Au28rtc8rgALu2l5rVIDela/xKFTTZBXpN8nG6yDgIhAO0BH45b\nbY33h2xvvziYQQhWTAK5FahV8+uiYx9C7Nwz\n-----END CERTIFICATE-----\n-----BEGIN CERTIFICATE-----\nMIIBuDCCAV6gAwIBAgIIOQhEk3saaN4wCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNWViNTljMCAXDTI3MDEwNTE0MzY0NVoYDzIwNTcwMTA1\nMTQzNjQ1WjAoMSYwJAYDVQQDEx1QZWJibGUgSW50ZXJtZWRpYXRlIENBIDNiNjE4\nYTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABCSdwT8ckZR9UJxrc64VmP0uXlgI\nDwNXwIHyutUngPjsBuR5FZr8zNj4DykBUdn7ke09pD2jQVH/HSCam/FuCbmjeDB2\nMA4GA1UdDwEB/wQEAwIChDATBgNVHSUEDDAKBggrBgEFBQcDATAPBgNVHRMBAf8E\nBTADAQH/MB0GA1UdDgQWBBR93JXD4ZAzzuGICMp48q5RQ6h1MzAfBgNVHSMEGDAW\ngBSE9FWNSqSQR/I6X+Thn35FTrRFjDAKBggqhkjOPQQDAgNIADBFAiEAp8YqCtI/\nhAmk7M64+KXpZ1i/MWhhpLgAPacWgj29y30CIHBOOkhdjq+Z6Hb9MiTdIVz5nJId\nmCeU2iIquliWaNnt\n-----END CERTIFICATE-----\n","key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgOmd62q1zROmQYfIA\nCS9SZaB7E4sbfEimVeH/vD/3XlyhRANCAAS69OZIc323VjeRTaiKnU7JSMC4OSfE\njC9HgyFaTu6lyTAjGJj57hRG+oOg0dZX5yJU0Wy3QGTQDbolOVI6SJNy\n-----END PRIVATE KEY-----\n","directory":"https://127.0.0.1:43415/dir","notBeforeMs":1799159828000,"notAfterMs":4952759827000,"receivedMs":1799159828344,"earlierMs":[1799159826736]},"expiresAtMs":4952759827000,"keptUntilMs":4952759827000}');
INSERT INTO public.piko_records VALUES ('\x0a14a9d81adc2c456877481ee9aa649fdd6e4267c38e1af70cd7cad25713f046', 'acme-certificate', 60, 4952759829000, '{"kind":"acme-certificate","key":"public-ann--web.piko.test","counter":1799159830861,"nodeId":"n1","value":{"chain":"-----BEGIN CERTIFICATE-----\nMIIBoDCCAUWgAwIBAgIIUgFL2dxpUZ4wCgYIKoZIzj0EAwIwKDEmMCQGA1UEAxMd\nUGViYmxlIEludGVybWVkaWF0ZSBDQSAzYjYxOGEwIBcNMjcwMTA1MTQzNzEwWhgP\nMjEyNjEyMTIxNDM3MDlaMAAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAQtLzLN\nD6DWn9fptRQ6Cg5dIIgeZ+8BJEbsUWHecdvN2Hzzq5aDTMv+9Zu5lxLBm39sycJx\nPf7Fx1t6vBnqgBsAo38wfTAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAwwCgYIKwYB\nBQUHAwEwDAYDVR0TAQH/BAIwADAfBgNVHSMEGDAWgBR93JXD4ZAzzuGICMp48q5R\nQ6h1MzAnBgNVHREBAf8EHTAbghlwdWJsaWMtYW5uLS13ZWIucGlrby50ZXN0MAoG\nCCqGSM49BAMCA0kAMEYCIQCivZde+U90zbpDBAdN87OdX6rLVdNMXo3T91Ot67fs\ndAIhAPYliafpl9WXHhzp2jNhBfBvfPah5txTdcJa50FU3TUg\n-----END CERTIFICATE-----\n-----BEGIN CERTIFICATE-----\nMIIBuDCCAV6gAwIBAgIIOQhEk3saaN4wCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNWViNTljMCAXDTI3MDEwNTE0MzY0NVoYDzIwNTcwMTA1\nMTQzNjQ1WjAoMSYwJAYDVQQDEx1QZWJibGUgSW50ZXJtZWRpYXRlIENBIDNiNjE4\nYTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABCSdwT8ckZR9UJxrc64VmP0uXlgI\nDwNXwIHyutUngPjsBuR5FZr8zNj4DykBUdn7ke09pD2jQVH/HSCam/FuCbmjeDB2\nMA4GA1UdDwEB/wQEAwIChDATBgNVHSUEDDAKBggrBgEFBQcDATAPBgNVHRMBAf8E\nBTADAQH/MB0GA1UdDgQWBBR93JXD4ZAzzuGICMp48q5RQ6h1MzAfBgNVHSMEGDAW\ngBSE9FWNSqSQR/I6X+Thn35FTrRFjDAKBggqhkjOPQQDAgNIADBFAiEAp8YqCtI/\nhAmk7M64+KXpZ1i/MWhhpLgAPacWgj29y30CIHBOOkhdjq+Z6Hb9MiTdIVz5nJId\nmCeU2iIquliWaNnt\n-----END CERTIFICATE-----\n","key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg8OAx15iMLSU1uZ91\ndvhpUyP9OBUiW7LJSch5ZYd6mQGhRANCAAQtLzLND6DWn9fptRQ6Cg5dIIgeZ+8B\nJEbsUWHecdvN2Hzzq5aDTMv+9Zu5lxLBm39sycJxPf7Fx1t6vBnqgBsA\n-----END PRIVATE KEY-----\n","directory":"https://127.0.0.1:43415/dir","notBeforeMs":1799159830000,"notAfterMs":4952759829000,"receivedMs":1799159830861,"earlierMs":[]},"expiresAtMs":4952759829000,"keptUntilMs":4952759829000}');
INSERT INTO public.piko_records VALUES ('\x9e88bf131516b0e1e3ae12d84f8dc5434ce560c899a2d58d37afaf9c5fb8580f', 'agent-sighting', 61, NULL, '{"kind":"agent-sighting","key":"pump-6","counter":1799159831270,"nodeId":"n1","value":{"update":{"group":"canary","bucket":7,"keys":["0123456789abcdef"],"failure":{"version":"9.0.0","attempt":0,"reason":"not-connected","message":"the new version did not connect – rolled back"},"build":{"version":"1.2.3","sha256":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"},"previous":{"version":"0.9.0","sha256":"bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"},"on_probation":true},"atMs":1799159822691,"version":"1.2.3","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-6"]}}');
INSERT INTO public.piko_records VALUES ('\x5d8c8d924306cbcd9a41b299099abb8b7e5587a19d438013acd67db86b8563df', 'agent-sighting', 62, NULL, '{"kind":"agent-sighting","key":"pump-1","counter":1799159831270,"nodeId":"n1","value":{"update":{"group":"canary","bucket":7,"keys":["0123456789abcdef"],"failure":{"version":"9.0.0","attempt":0,"reason":"not-connected","message":"the new version did not connect – rolled back"},"build":{"version":"1.2.3","sha256":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"},"previous":{"version":"0.9.0","sha256":"bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"},"on_probation":true},"atMs":1799159831249,"version":"1.2.3","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-1"]}}');
INSERT INTO public.piko_records VALUES ('\xb6eb8fe9c4bb69bdf5b6f55ad218b3310f9cb1c64be785cd486a286ae8777137', 'agent-candidate', 63, 1799162533960, '{"kind":"agent-candidate","key":"pump-5","counter":1799159833961,"nodeId":"n1","value":{"agent":{"publicKey":"XMHUcynVSJfeYwn6I2CJj7_4nNsvLKlFBdZ0fy_jnGI","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"c9e9347ada70e637","enrolledAtMs":1799159818170,"waiting":{"cause":"reimaged","address":"127.0.0.1","platform":"linux-x64"}},"replaces":"r70-fZET6sja8cY04HfW9BwMR8pNEXeRDe86b5hkMe8","presented":"c9e9347ada70e637"},"expiresAtMs":1799162533960,"keptUntilMs":1799162533960}');
INSERT INTO public.piko_records VALUES ('\x8b00eccad939bfa6ea76b7167ecb66ff57b316ff96c9f11ced64b6204112bf8a', 'lease', 64, 1799246245294, '{"kind":"lease","key":"acme","counter":1799159835294,"nodeId":"n1","value":{"holder":"n1","untilMs":1799159845294},"expiresAtMs":1799246245294,"keptUntilMs":1799246245294}');


--
-- Data for Name: piko_usage; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_usage VALUES ('2027-01-05T14.2948e594ab40f613', 'n1', 1799159806665, NULL, 0, '{"sinceMs":1799159806665,"tenants":[],"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2027-01-05T14.2c7e859903e9b8d4', 'n1', 1799159809530, NULL, 9701, '{"sinceMs":1799159809530,"tenants":[["reused",[0,0,0,0,0],[],1799159814002],["",[0,0,0,0,0],[["pump-6",[0,0,0,0,1322]],["public-ann--web",[0,0,0,0,1660]],["pump-1",[3,258,15,101,6342]]]]],"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2027-01-05T14.2e60f9257380cc74', 'n2', 1799159810504, NULL, 0, '{"sinceMs":1799159810504,"tenants":[],"nodeId":"n2"}');
INSERT INTO public.piko_usage VALUES ('2027-01-05T14.48fd63f43847d56c', 'n1', 1799159833087, 1799159833227, 0, '{"sinceMs":1799159833087,"tenants":[],"openAtMs":1799159833227,"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2027-01-05T14.ffb2417bdd73f78e', 'n1', 1799159839729, NULL, 0, '{"sinceMs":1799159839729,"tenants":[],"nodeId":"n1"}');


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

\unrestrict hVKWKbbxELgZsXuxhNDLiLxW0ncAPQGvOs6iw3JQ1S0ZYt7yqzziXIottMnqxlo

